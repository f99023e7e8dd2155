package fork

import (
	"context"
	"fmt"

	"varve/internal/admin/newtopic"
	"varve/internal/base/textfmt"
)

// Uploads pass a damaged segment (docs/internals/design/0002-damage.md). So the end of the bucket does not
// prove that it has all records before, and commands that make a topic of them look for gaps.

// logStart reads the current log start offset of p.
func (f *forkRun) logStart(ctx context.Context, p *forkedPartition) (int64, error) {
	im, err := f.Store.Snapshot(ctx)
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
// wait for them, because a repair may need an operator. refuseGapOfCopy checks copies.
func (f *forkRun) refuseGap(ctx context.Context, p *forkedPartition) error {
	if f.allowGaps || f.ofCopy || len(p.rows) == 0 || p.hasCopy() {
		return nil
	}
	end := min(p.end, p.rows[len(p.rows)-1].EndOffset)
	if _, _, lacks := newtopic.FirstGap(p.rows, p.start, end); !lacks {
		return nil
	}

	// Retention may have taken these offsets since the command has read the log start.
	start, err := f.logStart(ctx, p)
	if err != nil {
		return err
	}
	start = max(p.start, start)
	from, to, lacks := newtopic.FirstGap(p.rows, start, end)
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
