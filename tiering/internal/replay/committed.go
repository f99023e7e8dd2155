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

// AcknowledgedEnd returns how far the log of tp has to reach at least. isAll says that the bucket was given all that
// was acknowledged: as last stated, it was in the ISR of a strict topic, which it cannot leave. backup is the version
// of the restored metadata, and staysInSync says whether these state that.
func (x *Index) AcknowledgedEnd(tp metadata.TopicPartition, backup Version, staysInSync bool) (end int64, isAll bool) {
	var inSyncAt, doubtedAt Version
	if staysInSync {
		inSyncAt = backup
	} else {
		doubtedAt = backup
	}

	if t := x.topics[tp.TopicID]; t != nil {
		doubtedAt = later(doubtedAt, t.notStrictAt)
	}
	if l := x.logs[tp]; l != nil {
		inSyncAt = later(inSyncAt, l.inSyncAt)
		doubtedAt = later(doubtedAt, l.notInSyncAt)
		end = CommittedEnd(x, tp, l.leaders[0].Rank, 0, 0)
	}
	return end, inSyncAt.After(doubtedAt)
}

func (l *shippedLog) noteInSync(isInSync bool, at Version) {
	if isInSync {
		l.inSyncAt = later(l.inSyncAt, at)
	} else {
		l.notInSyncAt = later(l.notInSyncAt, at)
	}
}

func later(a, b Version) Version {
	if a.After(b) {
		return a
	}
	return b
}
