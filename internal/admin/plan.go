package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/health"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/balancer"
	"varve/internal/cluster/planner"
	"varve/metadata"
)

// A PlanRequest asks what the controller will move, or would move after a change.
type PlanRequest struct {
	Drain []int32 `json:"drain"` // brokers that count as draining
	// Balance stands in for varve.balance. Empty: the cluster's, but full for off unless Drain is given.
	Balance string `json:"balance"`
}

// A Plan is where the controller's moves lead if nothing else changes.
type Plan struct {
	Balance     string           `json:"balance"`     // the cluster's varve.balance
	PlannedFor  string           `json:"planned_for"` // the value that the plan assumes
	Running     []kafkaops.Move  `json:"running"`
	Moves       []kafkaops.Move  `json:"moves"`        // in order; a partition may move more than once
	HiddenMoves int              `json:"hidden_moves"` // running or planned, in topics that ACLs hide
	Blocked     []health.Blocked `json:"blocked"`
	Brokers     []PlannedBroker  `json:"brokers"`
}

// A PlannedBroker is a broker before and after the running and planned moves.
type PlannedBroker struct {
	ID     metadata.BrokerID `json:"id"`
	Rack   string            `json:"rack"`
	State  string            `json:"state"`
	Before BrokerShare       `json:"before"`
	After  BrokerShare       `json:"after"`
}

// A BrokerShare is what a broker holds, without replicas that are being added.
type BrokerShare struct {
	Replicas int    `json:"replicas"`
	Leaders  int    `json:"preferred_leaders"`
	Bytes    *int64 `json:"bytes"` // local size of these partitions on their leaders; nil: unknown
}

// Plan simulates the controller's planner to its end. It changes nothing.
func (s *Service) Plan(ctx context.Context, who Caller, req PlanRequest, _ Progress) (Plan, error) {
	if err := who.Require(kmsg.ACLOperationDescribe, ClusterResource); err != nil {
		return Plan{}, err
	}
	mode := planner.Mode(req.Balance)
	if !slices.Contains([]planner.Mode{"", planner.Off, planner.Repair, planner.Full}, mode) {
		return Plan{}, fmt.Errorf("`balance` %q: take off, repair or full", mode)
	}
	in, err := s.plannerInput(ctx)
	if err != nil {
		return Plan{}, err
	}
	if in.Image, err = withDraining(in.Image, req.Drain, true); err != nil {
		return Plan{}, err
	}
	if mode == "" && in.Mode == planner.Off && len(req.Drain) == 0 {
		mode = planner.Full
	}
	plan := Plan{Balance: string(in.Mode), Running: health.RunningMoves(in), Moves: []kafkaops.Move{}}
	in.Mode = cmp.Or(mode, in.Mode)
	plan.PlannedFor = string(in.Mode)

	end := planner.Simulate(in)
	for _, m := range end.Moves {
		plan.Moves = append(plan.Moves, health.DescribeMove(in, m))
	}
	all := len(plan.Running) + len(plan.Moves)
	isHidden := func(m kafkaops.Move) bool { return !maySee(who, m.Topic) }
	plan.Running, plan.Moves = slices.DeleteFunc(plan.Running, isHidden), slices.DeleteFunc(plan.Moves, isHidden)
	plan.HiddenMoves = all - len(plan.Running) - len(plan.Moves)
	plan.Blocked = groupBlocked(who, in.Image, end.Blocked)
	if !end.Converged {
		plan.Blocked = append(plan.Blocked, health.Blocked{Waiting: true, Why: "more moves follow than are listed"})
	}
	plan.Brokers = plannedBrokers(in, end.Image)
	return plan, nil
}

func (s *Service) plannerInput(ctx context.Context) (planner.Input, error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return planner.Input{}, err
	}
	return balancer.Gather(ctx, s.Store, im, s.Config)
}

// withDraining returns a copy of im with the drain flag of some brokers changed.
func withDraining(im *metadata.Image, ids []int32, draining bool) (*metadata.Image, error) {
	next := *im
	next.Brokers = maps.Clone(im.Brokers)
	for _, id := range ids {
		b := im.Brokers[metadata.BrokerID(id)]
		if b == nil {
			return nil, kafkaops.WithMessage(kerr.BrokerIDNotRegistered,
				fmt.Sprintf("broker %d is not registered: see varve cluster status", id))
		}
		changed := *b
		changed.Draining = draining
		next.Brokers[b.ID] = &changed
	}
	return &next, nil
}

func groupBlocked(who Caller, im *metadata.Image, entries []planner.Blocked) []health.Blocked {
	return health.GroupBlocked(im, entries, func(topic string) bool { return maySee(who, topic) })
}

func plannedBrokers(in planner.Input, end *metadata.Image) []PlannedBroker {
	before, after := shares(in, in.Image), shares(in, end)
	empty := BrokerShare{Bytes: new(int64)}
	brokers := []PlannedBroker{}
	report := health.Evaluate(health.State{Image: in.Image, MinISR: func(map[string]string) int { return 1 }})
	for _, b := range report.Brokers {
		brokers = append(brokers, PlannedBroker{ID: b.ID, Rack: b.Rack, State: b.FullState(),
			Before: cmp.Or(before[b.ID], empty), After: cmp.Or(after[b.ID], empty)})
	}
	return brokers
}

// shares returns what each broker holds in im, by the sizes of in.
func shares(in planner.Input, im *metadata.Image) map[metadata.BrokerID]BrokerShare {
	all := map[metadata.BrokerID]BrokerShare{}
	empty := BrokerShare{Bytes: new(int64)}
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			bytes, _ := health.LoadOf(in, in.Image.Partition(p.TopicPartition))
			for i, id := range p.OriginalReplicas() {
				share := cmp.Or(all[id], empty)
				share.Replicas++
				share.Bytes = kafkaops.AddSizes(share.Bytes, bytes)
				// A running move has lost the former order of the replicas.
				if p.Reassigning() && id == p.Leader || !p.Reassigning() && i == 0 {
					share.Leaders++
				}
				all[id] = share
			}
		}
	}
	return all
}
