package tier

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A Coverage is the range of offsets [from, to) that the bucket has of a partition without a gap,
// and the leader epochs of its records. These are needed because the same offsets are not the same
// records: a log that lost its end to a crash, or to an unclean election, gives them out again in a
// later leader epoch.
type Coverage struct {
	From, To int64
	Settled  int64 // a standby of Postgres that takes over knows of what is below
	// Since is the leader epoch in which Postgres was asked. In a later one its answer may not
	// hold.
	Since  int32
	Newest uuid.UUID              // the segment that ends at to
	Epochs []commitlog.EpochEntry // the leader epochs up to to
	// Copied is true if the bucket has a copy of a log that was compacted when it was made. Then
	// no local segment may go, whatever the range is: beside others, it may lack a tombstone.
	Copied bool
	Seam   Seam // where a log that was compacted may begin
	// early is the range that the bucket has right before the first passed gap, which may be empty.
	// It is nil without such a gap.
	early *manifest.Gap
}

// BeforeGap returns c with the range that counts for the oldest local segments.
func (c Coverage) BeforeGap() Coverage {
	if c.early != nil {
		c.From = c.early.From
		c.To = c.early.To
	}
	return c
}

// Holds reports whether [base, end) is in the bucket.
func (c Coverage) Holds(base, end int64) bool { return c.From <= base && end <= c.To }

// SharedWith returns what of c is also in a log with the leader epochs own: two logs that have the
// same epoch at an offset are the same up to there. Where an epoch began they may disagree: a
// replica of a compacted log knows the first batch that was left.
func (c Coverage) SharedWith(own []commitlog.EpochEntry) Coverage {
	if len(own) == 0 || len(c.Epochs) == 0 {
		return Coverage{}
	}

	at := max(c.From, c.Epochs[0].StartOffset, own[0].StartOffset) // a history forgets what lies below the log start
	to := c.To

	// If the last offset has another epoch in each log, so have all offsets back to
	// where the later of the two epochs began.
	for to > at && segment.EpochAt(c.Epochs, to-1) != segment.EpochAt(own, to-1) {
		to = max(segment.EpochStart(c.Epochs, to-1), segment.EpochStart(own, to-1))
	}

	c.To = min(c.To, max(to, at))
	return c
}

// coverages remembers what the bucket has of each partition. So local segments can be trimmed while
// neither the bucket nor Postgres answers.
type coverages struct {
	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]Coverage
	}
}

func (cs *coverages) Get(tp metadata.TopicPartition) Coverage {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.mu.byPartition[tp]
}

func (cs *coverages) Set(tp metadata.TopicPartition, c Coverage) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.byPartition == nil {
		cs.mu.byPartition = map[metadata.TopicPartition]Coverage{}
	}
	cs.mu.byPartition[tp] = c
}

// RetainOnly forgets every partition that is not wanted.
func (cs *coverages) RetainOnly(wanted func(metadata.TopicPartition) bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for tp := range cs.mu.byPartition {
		if !wanted(tp) {
			delete(cs.mu.byPartition, tp)
		}
	}
}

// unknownEpoch is that of records whose history is lost: no log has it.
const unknownEpoch = -1

// SettledEnd returns the end of those first ones of rows that have been live for longer than lag, 0
// if there are none. now is Postgres' time, by which rows say since when they are live. While it is
// not known (zero), all of them may be new.
func SettledEnd(rows []metadata.RemoteSegment, lag time.Duration, now time.Time) int64 {
	if lag == 0 {
		return manifest.TieredEnd(rows)
	}

	young := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return now.Sub(r.ChangedAt) < lag })
	if young < 0 {
		young = len(rows)
	}
	return manifest.TieredEnd(rows[:young])
}

// UpdateCoverage finds out what the bucket has of p, and remembers it. rows are the live segments,
// read in leader epoch epoch or later.
func (s *State) UpdateCoverage(ctx context.Context, p Partition, epoch int32,
	rows []metadata.RemoteSegment) (Coverage, error) {
	if len(rows) == 0 {
		s.Coverages.Set(p.Key(), Coverage{})
		return Coverage{}, nil
	}

	// The epochs change with the newest segment only. Asking for them may cost a read
	// of the bucket.
	c := s.Coverages.Get(p.Key())
	if newest := &rows[len(rows)-1]; c.Newest != newest.ID {
		epochs, err := s.EpochsOf(ctx, p, rows)
		if err != nil {
			return Coverage{}, err
		}
		c.Newest = newest.ID
		c.Epochs = epochs
	}

	c.From, c.To = manifest.Contiguous(rows)
	c.early = nil
	if gaps := manifest.PassedGapsOf(p.Log(), rows); len(gaps) > 0 {
		c.early = &manifest.Gap{}
		before := rows[:manifest.SegmentOf(rows, gaps[0].From)]
		if len(before) > 0 && !manifest.FollowsOtherRecords(p.Log(), rows, gaps[0]) {
			c.early.From, c.early.To = manifest.Contiguous(before)
		}
	}
	c.Settled = SettledEnd(rows, s.Config.StandbyLag, s.Now())
	c.Since = epoch
	c.Copied = manifest.IsCopy(rows, p.Log().FirstSegment())
	c.Seam = s.Copies.FindSeam(ctx, p, rows, c)
	s.Coverages.Set(p.Key(), c)
	return c, nil
}

// EpochsOf returns the leader epochs of the records in rows, the live segments of p.
//
// If p's log has the last record of the last segment in the uploader's own epoch, it has the same
// records up to there, and knows their epochs. Otherwise the segment's bundle has them. If the
// bucket has lost that, and p's log can replace the segment, the segment counts as one of unknown
// history. If the log cannot, the segment's bytes are asked.
func (s *State) EpochsOf(ctx context.Context, p Partition,
	rows []metadata.RemoteSegment) ([]commitlog.EpochEntry, error) {
	if len(rows) == 0 {
		return nil, nil
	}

	row := &rows[len(rows)-1]
	own := p.Log().Epochs()
	if segment.EpochAt(own, row.EndOffset-1) == row.LeaderEpoch {
		return slices.DeleteFunc(own, func(e commitlog.EpochEntry) bool { return e.StartOffset >= row.EndOffset }), nil
	}

	epochs, err := segment.FetchEpochs(ctx, s.Config.Bucket, row)
	replaceable := IsReplaceable(row, p.Offsets())
	if errors.Is(err, objstore.ErrNotFound) && !replaceable {
		return s.epochsOfBytes(ctx, p, rows)
	}
	if !replaceable {
		s.NoteDamage(ctx, row, err)
	}
	if err == nil || !replaceable || !s.Ownership.IsLost(ctx, err) {
		return epochs, err
	}

	// No log has the unknown epoch. So UploadSealed takes the segment for another
	// history's, and replaces it.
	s.Log.Error("the bucket has lost the index of a live segment", "topic", p.Topic(), "partition", p.Key().Partition,
		"key", segment.IdxKey(row), "error", err)
	epochs, err = s.EpochsOf(ctx, p, rows[:len(rows)-1])
	return append(epochs, commitlog.EpochEntry{Epoch: unknownEpoch, StartOffset: row.BaseOffset}), err
}

// epochsOfBytes is EpochsOf for a last segment without its index, which p's log cannot replace.
func (s *State) epochsOfBytes(ctx context.Context, p Partition,
	rows []metadata.RemoteSegment) ([]commitlog.EpochEntry, error) {
	row := &rows[len(rows)-1]
	sum, err := segment.SummarizeBytes(ctx, s.Config.Bucket, row)

	// Nothing is left to compare the log with, and later records must not wait for the lost ones.
	if errors.Is(err, objstore.ErrNotFound) && s.Ownership.IsLost(ctx, err) {
		s.Catalog.Suspects.Add(row.ID, err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	s.Log.Error("the bucket has lost the index of a live segment", "topic", p.Topic(), "partition", p.Key().Partition,
		"key", segment.IdxKey(row),
		"hint", "uploads go on without, and the leader makes it anew; let no lifecycle rule expire objects")
	s.Catalog.Suspects.Add(row.ID, objstore.ErrNotFound)

	// The segment's batches name their own epochs only. Those before it come from the
	// segments before it.
	before, err := s.EpochsOf(ctx, p, rows[:len(rows)-1])
	return append(before, sum.Epochs...), err
}
