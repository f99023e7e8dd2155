package server

import (
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/fetch"
	"varve/metadata"
)

// TestCommittedRecordsAtANearReplica: a follower serves a reader of committed records as its leader
// would. It stops before an open transaction, and names the aborted ones.
func TestCommittedRecordsAtANearReplica(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1, 2)
	leader := m.leader(id, 0)
	follower := m.partition(2, id, 0)

	begin := func(producerID int64) {
		t.Helper()
		if _, err := leader.Append(transactionalBatch(producerOf(producerID, 0), 0), -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	end := func(producerID int64, commit bool) {
		t.Helper()
		if _, err := leader.AppendMarker(producerID, 0, false, record.Marker{Commit: commit}, commitlog.MarkerOrder{},
			time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	read := func() fetch.PartitionResult {
		t.Helper()
		eventually(t, "the follower's high watermark", func() bool {
			return follower.Offsets().HighWatermark == leader.Offsets().End
		})
		results := fetch.New(m.nodes[2].parts, nil).Fetch(t.Context(), &fetch.Request{MaxBytes: 1 << 20,
			ReadCommitted: true, FromFollower: true, Partitions: []fetch.PartitionRequest{{
				TopicPartition:     metadata.TopicPartition{TopicID: id},
				CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}}})
		t.Cleanup(func() { fetch.Release(results) })
		return results[0]
	}

	begin(1)      // offset 0
	end(1, false) // 1
	stableBytes := int(leader.Log().Size())
	begin(2)                     // 2
	produce(t, leader, "behind") // 3
	r := read()
	if r.Err != nil || r.LastStable != 2 || r.HighWatermark != 4 || r.Records.Bytes != stableBytes {
		t.Errorf("with an open transaction: %+v, want %d bytes", r, stableBytes)
	}
	if len(r.Aborted) != 1 || r.Aborted[0].ProducerID != 1 || r.Aborted[0].FirstOffset != 0 {
		t.Errorf("aborted transactions before the open one: %+v", r.Aborted)
	}

	end(2, true) // 4
	r = read()
	if r.Err != nil || r.LastStable != 5 || r.Records.Bytes != int(leader.Log().Size()) || len(r.Aborted) != 1 {
		t.Errorf("when it is committed: %+v", r)
	}
}
