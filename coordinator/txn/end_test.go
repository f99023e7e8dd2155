package txn

import (
	"testing"

	"varve/coordinator"
	"varve/internal/protocol"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// TestCommitsOfOneEpochHaveTheirOwnTimes: a leader recognises a commit's marker by the time in the row, whichever
// coordinator has sent it.
func TestCommitsOfOneEpochHaveTheirOwnTimes(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	producer := s.initialize(noID).value
	for i := range int64(2) { // the clock stands still
		s.add(declared, producer, p0)
		s.finish(producer, true, false)
		rows := []metadata.Transaction{s.postgres}
		open := metadata.CutTransaction{TopicPartition: p0, Producer: producer}
		want(t, "time in the row", txnrow.DueCommitTime(rows, open), s.now.UnixMilli()+i)
		open.TopicPartition = p1
		want(t, "time for another partition", txnrow.DueCommitTime(rows, open), 0)

		var sent int64
		req := markerRequest(&metadata.Image{}, []order{{decision: s.delivered[i], shard: &coordinator.Shard[event]{}}})
		want(t, "error", protocol.MarkerTime.GetJSON(&req.Markers[0].UnknownTags, &sent), nil)
		want(t, "time in the request", sent, s.now.UnixMilli()+i)
		s.send(delivered{producer, []metadata.TopicPartition{p0}})
	}
}
