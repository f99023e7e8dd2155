package admin

import (
	"context"
	"slices"
	"time"

	"varve/internal/admin/newtopic"
	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// nameGaps names the removed offsets of topic that uploads have left behind. awaitRemoved has named
// those behind the last upload. removed is what the bucket has of the removals in the last time of
// within.
func (r *recordsRestore) nameGaps(ctx context.Context, topic *metadata.Topic, ledger []postgres.LedgerEntry,
	within time.Duration, removed []postgres.Removal) error {
	sessions, err := r.store.Sessions(ctx)
	if err != nil {
		return err
	}
	recent := recentRemovals(ledger, topic, sessions.Now.Add(-within))
	byPartition := map[int32][]metadata.RemoteSegment{}
	for _, s := range removed {
		byPartition[s.TopicPartition.Partition] = append(byPartition[s.TopicPartition.Partition], s.RemoteSegment)
	}

	for _, p := range topic.Partitions {
		rows := byPartition[p.Partition]
		next := p.LogStartOffset
		if len(rows) > 0 {
			next = rows[0].BaseOffset
		}
		if i := slices.IndexFunc(recent, func(u unuploaded) bool { return u.partition == p.Partition }); i >= 0 {
			next = min(next, recent[i].from)
		}
		if _, _, lacks := newtopic.FirstGap(rows, next, p.LogStartOffset); !lacks {
			continue
		}

		uploaded, err := r.store.UploadedEnd(ctx, p.TopicPartition)
		if err != nil {
			return err
		}
		end := min(p.LogStartOffset, uploaded)
		from, to, lacks := newtopic.FirstGap(rows, next, end)
		for lacks {
			r.say("offsets %s of partition %d are not in the bucket: they do not come back",
				textfmt.OffsetRange(from, to), p.Partition)
			from, to, lacks = newtopic.FirstGap(rows, to, end)
		}
	}
	return nil
}
