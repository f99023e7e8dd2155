package fork

import (
	"context"
	"fmt"
	"math"
	"slices"

	"varve/internal/admin/newtopic"
	"varve/internal/base/textfmt"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
)

// Below feature level 5, the fork of a compacted topic shares the segments of one copy in the bucket,
// and stays compacted. To its brokers it is a topic that was in the bucket before it got that policy:
// they load it onto their disks, compact it there, and upload a copy of its own in time.
//
// A copy has the last value of each key only as a whole. Its beginning lacks values in favour of
// later ones.

// checkBrokersForCopy refuses a compacted topic below the feature level of copies. Until then
// nobody uploads the records for which the command would wait.
func checkBrokersForCopy(im *metadata.Image, settings *config.Topic) error {
	if err := im.CheckLevel(feature.Transactions); err != nil && settings.CleanupCompact {
		return fmt.Errorf("the bucket has no copies of compacted topics yet: %w", err)
	}
	return nil
}

// hasCopy reports whether the bucket has the copy of a compacted log. It has that for a while after
// the topic was set back to cleanup.policy=delete.
func (p *forkedPartition) hasCopy() bool {
	return slices.ContainsFunc(p.rows, func(s metadata.RemoteSegment) bool { return s.IsOfCopy() })
}

// followCopy fits a partition of a compacted topic to p.rows, which may be a newer copy than the
// one in which the command has found its end. It fails if that copy lacks offsets.
func (f *forkRun) followCopy(ctx context.Context, p *forkedPartition) error {
	if !f.ofCopy && !p.hasCopy() {
		return nil
	}
	if err := f.takeLater(ctx, p); err != nil {
		return err
	}
	return f.refuseGapOfCopy(ctx, p)
}

// takeLater moves the end of a partition without a cut to that of p.rows. These may lack values in
// favour of records that came after the command began.
func (f *forkRun) takeLater(ctx context.Context, p *forkedPartition) error {
	if n := len(p.rows); !p.cut && n > 0 && p.rows[n-1].EndOffset > p.end {
		offset, _, err := p.moment.End(ctx, p.rows, p.end)
		if err != nil {
			return err
		}
		p.end = p.rows[n-1].EndOffset
		if offset >= 0 {
			p.end = offset
			p.cut = true
		}
	}
	return nil
}

// refuseGapOfCopy fails if p.rows lack offsets of the fork.
func (f *forkRun) refuseGapOfCopy(ctx context.Context, p *forkedPartition) error {
	// Retention may have taken the offsets that are missing.
	if _, _, lacks := newtopic.FirstGap(p.rows, p.start, p.end); !lacks {
		return nil
	}
	start, err := f.logStart(ctx, p)
	if err != nil {
		return err
	}
	p.start = start
	if from, to, lacks := newtopic.FirstGap(p.rows, p.start, p.end); lacks {
		return fmt.Errorf("the copy in the bucket lacks offsets %s, so a fork could lack keys, or have deleted ones. "+
			"A leader that has these records uploads a new copy", textfmt.OffsetRange(from, to))
	}
	return nil
}

// mayLackKeys reports whether compaction may have removed values of p in favour of records that the
// fork does not get. Of a copy that holds even if no record follows the moment: those that did may
// have been removed too.
func (f *forkRun) mayLackKeys(p *forkedPartition) bool {
	_, named := f.ends[p.TopicPartition.Partition]
	endsEarly := len(p.rows) > 0 && p.end < p.rows[len(p.rows)-1].EndOffset
	return p.inexact || f.ofCopy && (named || f.until != math.MaxInt64 || endsEarly)
}

// warnOfKeys says what compaction may have taken from the partitions that print has shown.
func (f *forkRun) warnOfKeys(partitions []*forkedPartition) {
	isCompacted := func(p *forkedPartition) bool { return compactedTo(within(p.rows, p.start, p.end)) > 0 }
	if !f.compacts && slices.ContainsFunc(partitions, isCompacted) {
		f.say("topic %s was compacted earlier, and the fork lacks overwritten records. The bucket keeps those only "+
			"for a while, by default a day", f.topic)
	}
	if slices.ContainsFunc(f.shown, func(r newtopic.Range) bool { return r.MayLackKeys }) {
		f.say("topic %s was compacted: keys that were overwritten or deleted after these offsets may be missing in "+
			"the fork, or have an earlier value. All other keys are as they were then", f.topic)
	}
}
