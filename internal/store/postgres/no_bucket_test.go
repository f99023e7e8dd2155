package postgres_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/unwritable"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func (s stopping) reportBucket(id metadata.BrokerID, access unwritable.BucketAccess) {
	s.t.Helper()
	epoch := s.brokers[id].epoch
	s.check(s.SetUnwritable(s.t.Context(), id, epoch, unwritable.Set{}.WithBucket(id, epoch, access)))
}

func TestALeaderWithoutTheBucketIsReplacedOnlyBehindAFence(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), strict)
	s.takeOver(0)
	s.reportBucket(1, unwritable.NoBucket)
	s.takeOver(0)

	s.reportBucket(3, unwritable.HasBucket)
	elected, err := s.TakeOver(t.Context(), []*metadata.Partition{s.state()}, uuid.Nil, false)
	if err != nil || elected != 0 {
		t.Fatalf("%d takeovers without a fence, %v", elected, err)
	}
	s.takeOver(1)

	// The takeover itself moves on.
	s.reportBucket(3, unwritable.NoBucket)
	s.reportBucket(2, unwritable.HasBucket)
	s.takeOver(1)
	if p := s.state(); p.Leader != 2 || p.Recovery != metadata.Recovering || !p.BucketInSync {
		t.Errorf("%+v", p)
	}
}

func TestAFollowerLeadsUntilThePreferredLeaderHasTheBucketAgain(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), strict)
	out, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "two", Assignment: []ids{{1, 2}},
		Configs: strict}}, false)
	s.check(err)
	s.tp.TopicID = out[0].ID
	s.reportBucket(1, unwritable.NoBucket)
	s.reportBucket(2, unwritable.HasBucket)
	s.takeOver(1)
	if p := s.state(); p.Leader != 2 || p.Recovery != metadata.Recovered || len(p.ISR) != 2 {
		t.Fatalf("%+v", p)
	}

	errs, err := s.ElectLeaders(t.Context(), metadata.ElectPreferred, []metadata.TopicPartition{s.tp})
	s.check(err)
	wantKafka(t, errs[0], kerr.PreferredLeaderNotAvailable)

	s.reportBucket(1, "")
	errs, err = s.ElectLeaders(t.Context(), metadata.ElectPreferred, []metadata.TopicPartition{s.tp})
	s.check(err)
	s.check(errs[0])
}
