package postgres_test

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/drain"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/cluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

var (
	withFallback = map[string]string{config.ReplicationPath: "bucket"}
	strict       = map[string]string{config.ReplicationPath: "bucket", config.ReplicationFallback: "none"}
)

// newSoleReplica returns a partition on broker 1 alone, beside the brokers 2 and 3.
func newSoleReplica(t *testing.T, url string, configs map[string]string) stopping {
	t.Helper()
	s := stopping{Store: openURL(t, url), t: t, brokers: map[metadata.BrokerID]*broker{}}
	for _, id := range (ids{1, 2, 3}) {
		s.brokers[id] = newBroker(id).upgrade(t, s.Store)
	}
	s.tp.TopicID = s.create("flights", configs)
	return s
}

func (s stopping) create(name string, configs map[string]string) metadata.TopicID {
	s.t.Helper()
	out, err := s.CreateTopics(s.t.Context(), []metadata.NewTopic{{Name: name, Assignment: []ids{{1}},
		Configs: configs}}, false)
	s.check(err)
	s.check(out[0].Err)
	return out[0].ID
}

func (s stopping) proposeBucket(inSync bool) {
	s.t.Helper()
	p := s.state()
	out, err := s.AlterISR(s.t.Context(), p.Leader, s.brokers[p.Leader].epoch, []metadata.ISRChange{{
		TopicPartition: s.tp, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
		ISR: []metadata.ISRMember{{ID: p.Leader, Epoch: -1}}, BucketInSync: inSync}})
	s.check(err)
	s.check(out[0].Err)
}

func (s stopping) crash(id metadata.BrokerID) {
	s.t.Helper()
	_, err := s.FenceSuspect(s.t.Context(), metadata.Suspicion{By: 3, ByEpoch: s.brokers[3].epoch, Suspect: id,
		Epoch: s.brokers[id].epoch})
	s.check(err)
}

func (s stopping) expectBucket(inSync bool) {
	s.t.Helper()
	if p := s.state(); p.BucketInSync != inSync {
		s.t.Fatalf("want the bucket in sync: %t; %+v", inSync, p)
	}
}

func TestANewPartitionOnTheBucketPathHasTheBucketInSync(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := newSoleReplica(t, url, strict)
	s.expectBucket(true)
	s.tp.TopicID = s.create("direct", nil)
	s.expectBucket(false)

	testpg.Exec(t, url, `UPDATE broker_config SET value = '4' WHERE name = '`+feature.Name+`'`)
	s.tp.TopicID = s.create("older", strict)
	s.expectBucket(false) // a broker of that level would never take it out
}

func TestACrashIsTakenOverOnlyWithTheBucketInSyncAndAFence(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), withFallback)
	whole, fallenBack := s.tp, metadata.TopicPartition{TopicID: s.create("other", withFallback)}
	s.tp = fallenBack
	s.proposeBucket(false)
	s.crash(1)
	s.takeOver(0)

	s.tp = whole
	elected, err := s.TakeOver(t.Context(), []*metadata.Partition{s.state()}, uuid.Nil, false)
	if err != nil || elected != 0 {
		t.Fatalf("%d takeovers without a fence, %v", elected, err)
	}
	s.takeOver(1)
	s.expectBucket(true)

	// The log falls short of what the tail shows to be committed.
	p := s.state()
	ends := map[metadata.TopicPartition]int64{s.tp: 7}
	s.check(s.RaiseFinalOffsets(t.Context(), p.Leader, snapshot(t, s.Store), ends))
	if complete, err := s.ReachesFinalOffset(t.Context(), s.tp, p.Leader, p.LeaderEpoch, 6); complete || err == nil {
		t.Fatalf("complete: %t, %v", complete, err)
	}
	s.takeOver(0)
	s.expectBucket(false) // or transactions would commit without their records
}

// The broker has acknowledged from its page cache, as with varve.durability=async.
func TestALogThatMayHaveLostItsEndIsTakenOver(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), strict)
	s.crash(1)
	s.brokers[1].upgrade(t, s.Store)
	assigned(t, s.Store, 3)
	s.takeOver(1)
}

func TestTheBucketStaysInSyncForATopicWithoutAFallback(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), strict)
	s.proposeBucket(false)
	s.expectBucket(true)

	s.check(s.AlterConfigs(t.Context(), metadata.ConfigResource{Topic: "flights"},
		edits(config.ReplicationFallback, "direct"), false))
	s.check(s.MarkShutdown(t.Context(), 1, s.brokers[1].epoch)) // it still leads, and may have to fall back
	s.proposeBucket(false)
	s.expectBucket(false)
}

func TestACleanStopPutsTheBucketInSync(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), nil)
	_, err := s.Resign(t.Context(), cluster.Resignation{ID: 1, Epoch: s.brokers[1].epoch,
		Shipped: drain.Results{s.tp: {}}, Takeover: true, BucketInSync: true})
	s.check(err)
	s.expectBucket(true)

	s.check(s.EndRestore(t.Context(), uuid.New()))
	s.expectBucket(false)
}

func TestAFailoverMayHaveForgottenThatTheBucketLeft(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := newSoleReplica(t, pg.URL(), withFallback)
	strictTopic := s.create("strict", strict)
	pg.Save()
	s.Store = openURL(t, pg.URL())
	s.proposeBucket(false)
	failOver(t, pg)

	// Broker 1, which alone knew, comes back with an empty disk.
	s.Store = openURL(t, pg.URL())
	for _, id := range (ids{1, 2, 3}) {
		_, err := s.Testify(t.Context(), metadata.Testimony{By: id})
		s.check(err)
	}
	s.expectBucket(false)
	s.tp.TopicID = strictTopic
	s.expectBucket(true)
}
