package replay

import "varve/metadata"

// CommittedEnd returns an offset below which the current history of tp is known to be committed. It goes by the slices
// of incarnation rank, and by a report that the leader of leaderEpoch has committed the offsets below reported.
//
// A gap in a tail is no loss by itself: objects arrive in any order, and those behind a missing one were not
// acknowledged. A gap below this offset is one.
func CommittedEnd(x *Index, tp metadata.TopicPartition, rank int, reported int64, leaderEpoch int32) int64 {
	l := x.logs[tp]
	if l == nil {
		return reported
	}

	// An unclean election may have cut off what an earlier leader had committed.
	history := l.history()
	surviving := func(end int64, epoch int32) int64 {
		for _, e := range history {
			if e.Epoch > epoch {
				return min(end, e.StartOffset)
			}
		}
		return end
	}

	end := surviving(reported, leaderEpoch)
	for _, leader := range l.leaders {
		if leader.Rank == rank {
			end = max(end, surviving(leader.committed, leader.Epoch))
		}
	}
	return end
}
