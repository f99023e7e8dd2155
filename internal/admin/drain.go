package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/planner"
	"varve/metadata"
)

var errNoBrokers = errors.New("which brokers? Give at least one id")

// A DrainRequest starts or cancels the drain of brokers.
type DrainRequest struct {
	Brokers []int32 `json:"brokers"`
	Cancel  bool    `json:"cancel"`
	Force   bool    `json:"force"` // start even if some replicas cannot move
}

// A DrainStatusRequest asks what is left on brokers.
type DrainStatusRequest struct {
	Brokers []int32 `json:"brokers"`
}

// DrainStatus says what is left on some brokers, and what keeps it there.
type DrainStatus struct {
	Done    bool             `json:"done"` // none of them has a replica
	Brokers []DrainedBroker  `json:"brokers"`
	Blocked []health.Blocked `json:"blocked"`
}

// A DrainedBroker is one broker of a DrainStatus.
type DrainedBroker struct {
	ID         metadata.BrokerID `json:"id"`
	Registered bool              `json:"registered"`
	Draining   bool              `json:"draining"`
	Replicas   int               `json:"replicas"` // of deleted topics, too
	Moving     int               `json:"moving"`   // replicas that a running move removes
	Bytes      *int64            `json:"bytes"`    // estimate of what their replacements copy; nil: unknown
}

// String returns one line for people.
func (b DrainedBroker) String() string {
	state := "draining"
	switch {
	case !b.Registered:
		state = "no longer registered"
	case !b.Draining:
		state = "not draining"
	case b.Replicas == 0:
		return fmt.Sprintf("broker %d is drained: it is unregistered once it has stopped", b.ID)
	}
	return fmt.Sprintf("broker %d is %s, and has %s", b.ID, state, textfmt.Count(b.Replicas, "replica"))
}

// Drain sets or clears the drain flag of brokers, and does not wait for the controller's moves. It refuses a drain
// that cannot finish without an operator. Repeating it is harmless.
func (s *Service) Drain(ctx context.Context, who Caller, req DrainRequest, _ Progress) (_ DrainStatus, err error) {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return DrainStatus{}, err
	}
	if len(req.Brokers) == 0 {
		return DrainStatus{}, errNoBrokers
	}
	ids := slices.Compact(slices.Sorted(slices.Values(req.Brokers)))
	detail := fmt.Sprint("drain of brokers ", ids)
	if req.Cancel {
		detail = "cancel the " + detail
	}
	defer func() { who.Audit(kmsg.ACLOperationAlter, ClusterResource, detail, err) }()

	in, err := s.plannerInput(ctx)
	if err != nil {
		return DrainStatus{}, err
	}
	if in.Image, err = withDraining(in.Image, ids, !req.Cancel); err != nil {
		return DrainStatus{}, err
	}
	if !req.Cancel && !req.Force {
		if why := whyNoDrain(who, in, ids); why != "" {
			return DrainStatus{}, kafkaops.WithMessage(kerr.InvalidReplicaAssignment,
				"the drain cannot finish, so nothing was changed: "+why+". `force` moves the replicas that can move")
		}
	}
	for _, id := range ids {
		if err := s.Store.SetDraining(ctx, metadata.BrokerID(id), !req.Cancel); err != nil {
			return DrainStatus{}, fmt.Errorf("%w. Some brokers may have changed: repeat the command", err)
		}
	}
	return drainStatus(who, in, ids), nil
}

// whyNoDrain returns what keeps the draining brokers ids from ever becoming empty, or nothing.
func whyNoDrain(who Caller, in planner.Input, ids []int32) string {
	// The planner does not tell this while it pauses, and may blame a broker that was draining before.
	left := 0
	for _, b := range in.Image.Brokers {
		if !b.Draining {
			left++
		}
	}
	for _, t := range metadata.TopicsByName(in.Image.Topics) {
		for _, p := range t.Partitions {
			if factor := p.ReplicationFactor(); left < factor {
				return fmt.Sprintf("it leaves %s, too few for replication factor %d of %s",
					textfmt.Count(left, "broker"), factor, topicAndRemedy(who, t))
			}
		}
	}

	in.Image = planner.Simulate(health.WithoutBalancing(in)).Image
	for _, b := range drainStatus(who, in, ids).Blocked {
		if !b.Waiting {
			return b.String()
		}
	}
	return ""
}

func topicAndRemedy(who Caller, t *metadata.Topic) string {
	switch {
	case !maySee(who, t.Name):
		return "a topic on which this user lacks Describe: add a broker"
	case !t.IsVisible():
		return "the deleted topic " + t.Name + ": add a broker, or delete that name to keep only what the bucket has"
	}
	return "topic " + t.Name + ": add a broker, or lower the factor with varve cluster partitions move"
}

// DrainStatus says what is left on brokers. It accepts ids that are not registered, since the controller
// unregisters a drained broker that has stopped.
func (s *Service) DrainStatus(ctx context.Context, who Caller, req DrainStatusRequest,
	_ Progress) (DrainStatus, error) {
	if err := who.Require(kmsg.ACLOperationDescribe, ClusterResource); err != nil {
		return DrainStatus{}, err
	}
	if len(req.Brokers) == 0 {
		return DrainStatus{}, errNoBrokers
	}
	in, err := s.plannerInput(ctx)
	if err != nil {
		return DrainStatus{}, err
	}
	return drainStatus(who, in, slices.Compact(slices.Sorted(slices.Values(req.Brokers)))), nil
}

func drainStatus(who Caller, in planner.Input, ids []int32) DrainStatus {
	status := DrainStatus{Brokers: make([]DrainedBroker, len(ids)), Blocked: []health.Blocked{}}
	byID := map[metadata.BrokerID]*DrainedBroker{}
	for i, number := range ids {
		id := metadata.BrokerID(number)
		b := in.Image.Brokers[id]
		status.Brokers[i] = DrainedBroker{ID: id, Registered: b != nil, Draining: b != nil && b.Draining,
			Bytes: new(int64)}
		byID[id] = &status.Brokers[i]
	}
	for _, t := range in.Image.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if b := byID[id]; b != nil {
					b.add(in, p)
				}
			}
		}
	}

	status.Done = !slices.ContainsFunc(status.Brokers, func(b DrainedBroker) bool { return b.Replicas > 0 })
	if !status.Done {
		isUnrelated := func(b planner.Blocked) bool { return b.Reason != "" && byID[b.Broker] == nil }
		blocked := planner.Plan(health.WithoutBalancing(in)).Blocked
		status.Blocked = groupBlocked(who, in.Image, slices.DeleteFunc(blocked, isUnrelated))
	}
	return status
}

func (b *DrainedBroker) add(in planner.Input, p *metadata.Partition) {
	_, bytes := health.LoadOf(in, p)
	b.Replicas++
	b.Bytes = kafkaops.AddSizes(b.Bytes, bytes)
	if slices.Contains(p.Removing, b.ID) {
		b.Moving++
	}
}
