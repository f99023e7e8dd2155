package postgres_test

import (
	"testing"

	"varve/internal/bucket/drain"
	"varve/internal/config"
	"varve/internal/store/cluster"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// handOver has broker id resign with successors, and returns how many partitions are left to it.
func (s stopping) handOver(id metadata.BrokerID, shipped drain.Results, onlyShipped bool) int {
	s.t.Helper()
	left, err := s.Resign(s.t.Context(), cluster.Resignation{ID: id, Epoch: s.brokers[id].epoch, Shipped: shipped,
		Takeover: true, BucketInSync: true, ElectSuccessors: true, OnlyShipped: onlyShipped})
	s.check(err)
	return len(left)
}

func TestSuccessorsThatStopPassTheFinalOffsetOn(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := newSoleReplica(t, url, strict)
	direct := metadata.TopicPartition{TopicID: s.create("direct", nil)}
	s.check(s.MarkShutdown(t.Context(), 2, s.brokers[2].epoch))

	left := s.handOver(1, drain.Results{s.tp: {End: 7, HighWatermark: 7}, direct: {}}, false)
	if p := s.state(); left != 0 || p.Leader != 3 || p.Recovery != metadata.Recovering {
		t.Fatalf("%d are left; %+v", left, p)
	}
	if p := snapshot(t, s.Store).Partition(direct); p.Leader != metadata.NoBroker {
		t.Errorf("a direct topic does not wait for its disk: %+v", p)
	}

	s.brokers[4] = newBroker(4).upgrade(t, s.Store)
	for _, step := range [][2]metadata.BrokerID{{3, 4}, {4, metadata.NoBroker}} {
		left := s.handOver(step[0], nil, false)
		kept := testpg.Count(t, url, `SELECT count(*) FROM partition WHERE final_offset = 7`)
		if p := s.state(); left != 0 || kept != 1 || p.Leader != step[1] {
			t.Fatalf("after broker %d, %d are left and %d final offsets kept; %+v", step[0], left, kept, p)
		}
	}
}

func TestAPartOfALogSufficesOnlyWhileTheBucketCannotLeave(t *testing.T) {
	t.Parallel()
	s := newSoleReplica(t, testpg.URL(t), strict)
	mayFallBack := metadata.TopicPartition{TopicID: s.create("other", withFallback)}
	notInSync := metadata.TopicPartition{TopicID: s.create("switched", nil)}
	s.check(s.AlterConfigs(t.Context(), metadata.ConfigResource{Topic: "switched"},
		edits(config.ReplicationPath, "bucket"), false))
	s.check(s.AlterConfigs(t.Context(), metadata.ConfigResource{Topic: "switched"},
		edits(config.ReplicationFallback, "none"), false))
	s.create("unnamed", strict)

	part := drain.Result{IsPartial: true}
	left := s.handOver(1, drain.Results{s.tp: part, mayFallBack: part, notInSync: part}, true)
	if p := s.state(); left != 2 || p.Leader == 1 {
		t.Errorf("%d are left, want 2; %+v", left, p)
	}
}
