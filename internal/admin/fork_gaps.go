package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// Uploads pass a damaged segment (docs/internals/design/0002-damage.md). So the end of the bucket does not
// prove that it has all records before, and commands that make a topic of them look for gaps.

// logStart reads the current log start offset of p.
func (f *forkRun) logStart(ctx context.Context, p *forkedPartition) (int64, error) {
	im, err := f.store.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	is := im.Partition(p.TopicPartition)
	if is == nil {
		return 0, fmt.Errorf("topic %s was deleted meanwhile", f.topic)
	}
	return is.LogStartOffset, nil
}

// refuseGap fails if the fork would lack records of p that lie before one of p.rows. It does not
// wait for them, because a repair may need an operator. followCopy checks compacted topics.
func (f *forkRun) refuseGap(ctx context.Context, p *forkedPartition) error {
	if f.allowGaps || f.compacted || len(p.rows) == 0 || p.hasCopy() {
		return nil
	}
	end := min(p.end, p.rows[len(p.rows)-1].EndOffset)
	if _, _, lacks := firstGap(p.rows, p.start, end); !lacks {
		return nil
	}

	// Retention may have taken these offsets since the command has read the log start.
	start, err := f.logStart(ctx, p)
	if err != nil {
		return err
	}
	start = max(p.start, start)
	from, to, lacks := firstGap(p.rows, start, end)
	if !lacks {
		return nil
	}

	remedy := "If a broker logs a damaged segment, its repair brings them there"
	if from > start {
		remedy += fmt.Sprintf("; `ends` %d:%d ends the fork before them", p.TopicPartition.Partition, from)
	}
	return fmt.Errorf("the bucket lacks offsets %s, and so would the fork. %s. If they are lost for good, give "+
		"`allow_gaps`", textfmt.OffsetRange(from, to), remedy)
}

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
		if _, _, lacks := firstGap(rows, next, p.LogStartOffset); !lacks {
			continue
		}

		uploaded, err := r.store.UploadedEnd(ctx, p.TopicPartition)
		if err != nil {
			return err
		}
		end := min(p.LogStartOffset, uploaded)
		for from, to, lacks := firstGap(rows, next, end); lacks; from, to, lacks = firstGap(rows, to, end) {
			r.say("offsets %s of partition %d are not in the bucket: they do not come back",
				textfmt.OffsetRange(from, to),
				p.Partition)
		}
	}
	return nil
}
