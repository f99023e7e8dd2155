package main

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
)

const (
	groupMembers    = 500
	groupPartitions = 2000
	memberBeat      = 500 * time.Millisecond
)

// A groupMember is a consumer as its coordinator sees it. join takes part in a rebalance; beat
// fails with REBALANCE_IN_PROGRESS when it is to join again.
type groupMember interface {
	join() error
	beat() error
	place() (generation int32, partitions int)
}

// rebalance measures how long a group of 500 members takes from the moment when one more joins
// until all have what they shall have of 2,000 partitions, and how long heartbeats take meanwhile.
// Members send one every 500 ms.
func rebalance(member func(c *client) groupMember) func(r *run) (figures, error) {
	return func(r *run) (figures, error) {
		if err := createTopic(r.addr, "bench", groupPartitions, r.system.topic); err != nil {
			return nil, err
		}

		v := &rebalanceView{of: map[int]place{}}
		done := make(chan struct{})
		var g errgroup.Group
		start := func(i int) { g.Go(func() error { return v.live(r.addr, i, member, done) }) }
		for i := range groupMembers {
			start(i)
		}

		// Only the last member's join is measured. The heartbeats until then are thrown away.
		err := v.awaitBalanced(groupMembers)
		v.beats()
		s := begin(r.pid)
		began := time.Now()
		if err == nil {
			start(groupMembers)
			err = v.awaitBalanced(groupMembers + 1)
		}

		took := time.Since(began)
		_, cpu := s.end()
		l := v.beats()
		close(done)
		return figures{"s": took.Seconds(), "broker CPU-s": cpu, "heartbeat p50 ms": l.quantile(.5),
			"heartbeat p99 ms": l.quantile(.99)}, errors.Join(err, g.Wait())
	}
}

// A place is a member's generation, and how many partitions it has.
type place struct {
	generation int32
	partitions int
}

// A rebalanceView is what the members know.
type rebalanceView struct {
	mu   sync.Mutex
	of   map[int]place // by the number of the member
	took latencies     // by heartbeats
	err  error
}

func (v *rebalanceView) live(addr string, i int, member func(c *client) groupMember, done <-chan struct{}) (err error) {
	// awaitBalanced finds a member's failure in v.err, and need not wait for its deadline.
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.err = errors.Join(v.err, err)
	}()
	c, err := coordinatorOf(addr, "rebalance")
	if err != nil {
		return err
	}
	defer c.Close()

	// A member joins at first, and again whenever it is told of a rebalance.
	m := member(c)
	for err = kerr.RebalanceInProgress; ; {
		if errors.Is(err, kerr.RebalanceInProgress) {
			err = m.join()
		} else {
			start := time.Now()
			err = m.beat()
			v.mu.Lock()
			v.took = append(v.took, time.Since(start))
			v.mu.Unlock()
		}
		if errors.Is(err, kerr.RebalanceInProgress) {
			continue
		}
		if err != nil {
			return fmt.Errorf("member %d: %w", i, err)
		}

		generation, partitions := m.place()
		v.mu.Lock()
		v.of[i] = place{generation, partitions}
		v.mu.Unlock()
		select {
		case <-done:
			return nil
		case <-time.After(memberBeat):
		}
	}
}

// beats returns the times of heartbeats until now, and begins anew.
func (v *rebalanceView) beats() latencies {
	v.mu.Lock()
	defer v.mu.Unlock()
	l := v.took
	v.took = nil
	return l
}

// awaitBalanced waits until a group of so many members is balanced, or a member has failed.
func (v *rebalanceView) awaitBalanced(members int) (err error) {
	ended := testwait.Poll(5*time.Minute, 5*time.Millisecond, func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		err = v.err
		return err != nil || v.isBalanced(members)
	})
	if !ended {
		return fmt.Errorf("the group of %d members does not settle", members)
	}
	return err
}

// isBalanced returns true if so many members are in one generation, and have all partitions. The
// caller holds v.mu.
func (v *rebalanceView) isBalanced(members int) bool {
	partitions := 0
	for _, p := range v.of {
		// Kafka's consumer protocol first takes a new member in without any partitions. So each
		// member must have its share.
		if p.generation != v.of[0].generation || p.partitions < groupPartitions/members {
			return false
		}
		partitions += p.partitions
	}
	return len(v.of) == members && partitions == groupPartitions
}

// classicMember speaks the classic protocol; the leader gives each member a part of the partitions.
type classicMember struct {
	c          *client
	group      string
	topic      string
	partitions int
	id         string
	generation int32
	assigned   int
}

func newClassicMember(c *client) groupMember {
	return &classicMember{c: c, group: "rebalance", topic: "bench", partitions: groupPartitions}
}

func (m *classicMember) place() (int32, int) { return m.generation, m.assigned }

func (m *classicMember) join() error {
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Version = 1
	subscription.Topics = []string{m.topic}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version = 7
	req.Group = m.group
	req.MemberID = m.id
	req.ProtocolType = "consumer"
	req.SessionTimeoutMillis = 45_000
	req.RebalanceTimeoutMillis = 60_000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}

	resp, err := m.c.call(req)
	if err != nil {
		return err
	}
	joined := resp.(*kmsg.JoinGroupResponse)
	m.id = joined.MemberID
	if joined.ErrorCode == kerr.MemberIDRequired.Code {
		return m.join()
	}
	if joined.ErrorCode != 0 {
		return kerr.ErrorForCode(joined.ErrorCode)
	}

	// The group's leader divides the partitions. Only it is told the members, so the others send no
	// assignment.
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Version = 4
	sync.Group = m.group
	sync.MemberID = m.id
	sync.Generation = joined.Generation
	for i, x := range joined.Members {
		sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: x.MemberID,
			MemberAssignment: m.share(i, len(joined.Members))})
	}
	if resp, err = m.c.call(sync); err != nil {
		return err
	}

	synced := resp.(*kmsg.SyncGroupResponse)
	if synced.ErrorCode != 0 {
		return kerr.ErrorForCode(synced.ErrorCode)
	}
	var a kmsg.ConsumerMemberAssignment
	if err := a.ReadFrom(synced.MemberAssignment); err != nil {
		return err
	}
	m.generation = joined.Generation
	m.assigned = len(a.Topics[0].Partitions)
	return nil
}

// share is the assignment of member i of n.
func (m *classicMember) share(i, n int) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	t := kmsg.NewConsumerMemberAssignmentTopic()
	t.Topic = m.topic
	for p := i; p < m.partitions; p += n {
		t.Partitions = append(t.Partitions, int32(p))
	}
	a.Topics = append(a.Topics, t)
	return a.AppendTo(nil)
}

func (m *classicMember) beat() error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version = 4
	req.Group = m.group
	req.MemberID = m.id
	req.Generation = m.generation
	resp, err := m.c.call(req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.HeartbeatResponse).ErrorCode)
}

// consumerMember speaks the consumer protocol (KIP-848). It gives up partitions at once.
type consumerMember struct {
	c      *client
	id     string
	epoch  int32
	owned  []kmsg.ConsumerGroupHeartbeatRequestTopic
	change bool // what it owns it has not said yet
}

func newConsumerMember(c *client) groupMember { return &consumerMember{c: c, id: uuid.NewString()} }

func (m *consumerMember) place() (int32, int) {
	n := 0
	for _, t := range m.owned {
		n += len(t.Partitions)
	}
	return m.epoch, n
}

func (m *consumerMember) join() error { return m.beat() }

func (m *consumerMember) beat() error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version = 1
	req.Group = "rebalance"
	req.MemberID = m.id
	req.MemberEpoch = m.epoch
	req.RebalanceTimeoutMillis = -1
	if m.epoch == 0 {
		req.RebalanceTimeoutMillis = 60_000
		req.SubscribedTopicNames = []string{"bench"}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if m.change {
		req.Topics = m.owned
		m.change = false
	}

	resp, err := m.c.call(req)
	if err != nil {
		return err
	}
	a := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if a.ErrorCode != 0 {
		return kerr.ErrorForCode(a.ErrorCode)
	}
	m.epoch = a.MemberEpoch
	if a.Assignment == nil {
		return nil
	}

	m.owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	m.change = true
	for _, t := range a.Assignment.Topics {
		m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	return m.beat() // consumers say at once what they have given up and taken over
}
