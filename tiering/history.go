package tiering

import (
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

// A coverage is the range of offsets [from, to) that the bucket has of a partition without a gap,
// and the leader epochs of its records. These are needed because the same offsets are not the same
// records: a log that lost its end to a crash, or to an unclean election, gives them out again in a
// later leader epoch.
type coverage struct {
	from, to int64
	settled  int64 // a standby of Postgres that takes over knows of what is below
	// since is the leader epoch in which Postgres was asked. In a later one its answer may not
	// hold.
	since  int32
	newest uuid.UUID              // the segment that ends at to
	epochs []commitlog.EpochEntry // the leader epochs up to to
	// copied is true if the bucket has a copy of a log that was compacted when it was made. Then
	// no local segment may go, whatever the range is: beside others, it may lack a tombstone.
	copied bool
	seam   seam // where a log that was compacted may begin
	// early is the range that the bucket has right before the first passed gap, which may be empty.
	// It is nil without such a gap.
	early *gap
}

// beforeGap returns c with the range that counts for the oldest local segments.
func (c coverage) beforeGap() coverage {
	if c.early != nil {
		c.from = c.early.from
		c.to = c.early.to
	}
	return c
}

// everything covers every segment: what would go if all of it were in the bucket.
var everything = coverage{to: math.MaxInt64}

// holds reports whether [base, end) is in the bucket.
func (c coverage) holds(base, end int64) bool { return c.from <= base && end <= c.to }

// sharedWith returns what of c is also in a log with the leader epochs own: two logs that have the
// same epoch at an offset are the same up to there. Where an epoch began they may disagree: a
// replica of a compacted log knows the first batch that was left.
func (c coverage) sharedWith(own []commitlog.EpochEntry) coverage {
	if len(own) == 0 || len(c.epochs) == 0 {
		return coverage{}
	}

	at := max(c.from, c.epochs[0].StartOffset, own[0].StartOffset) // a history forgets what lies below the log start
	to := c.to

	// If the last offset has another epoch in each log, so have all offsets back to
	// where the later of the two epochs began.
	for to > at && epochAt(c.epochs, to-1) != epochAt(own, to-1) {
		to = max(epochStart(c.epochs, to-1), epochStart(own, to-1))
	}

	c.to = min(c.to, max(to, at))
	return c
}

// epochAt returns the leader epoch of offset by a history, -1 when it does not say.
func epochAt(epochs []commitlog.EpochEntry, offset int64) int32 {
	i := sort.Search(len(epochs), func(i int) bool { return epochs[i].StartOffset > offset })
	if i == 0 {
		return -1
	}
	return epochs[i-1].Epoch
}

// epochStart returns where the epoch of offset begins, 0 when the history does not say.
func epochStart(epochs []commitlog.EpochEntry, offset int64) int64 {
	i := sort.Search(len(epochs), func(i int) bool { return epochs[i].StartOffset > offset })
	if i == 0 {
		return 0
	}
	return epochs[i-1].StartOffset
}

// coverages remembers what the bucket has of each partition. So local segments can be trimmed while
// neither the bucket nor Postgres answers.
type coverages struct {
	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]coverage
	}
}

func (cs *coverages) get(tp metadata.TopicPartition) coverage {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.mu.byPartition[tp]
}

func (cs *coverages) set(tp metadata.TopicPartition, c coverage) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.byPartition == nil {
		cs.mu.byPartition = map[metadata.TopicPartition]coverage{}
	}
	cs.mu.byPartition[tp] = c
}

// retainOnly forgets every partition that is not wanted.
func (cs *coverages) retainOnly(wanted func(metadata.TopicPartition) bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for tp := range cs.mu.byPartition {
		if !wanted(tp) {
			delete(cs.mu.byPartition, tp)
		}
	}
}

// updateCoverage finds out what the bucket has of p, and remembers it. rows are the live segments,
// read in leader epoch epoch or later.
func (m *Manager) updateCoverage(ctx context.Context, p partition, epoch int32,
	rows []metadata.RemoteSegment) (coverage, error) {
	if len(rows) == 0 {
		m.coverages.set(p.Key(), coverage{})
		return coverage{}, nil
	}

	// The epochs change with the newest segment only. Asking for them may cost a read
	// of the bucket.
	c := m.coverages.get(p.Key())
	if newest := &rows[len(rows)-1]; c.newest != newest.ID {
		epochs, err := m.epochsOf(ctx, p, rows)
		if err != nil {
			return coverage{}, err
		}
		c.newest = newest.ID
		c.epochs = epochs
	}

	c.from, c.to = contiguous(rows)
	c.early = nil
	if gaps := passedGapsOf(p.Log(), rows); len(gaps) > 0 {
		c.early = &gap{}
		before := rows[:segmentOf(rows, gaps[0].from)]
		if len(before) > 0 && !followsOtherRecords(p.Log(), rows, gaps[0]) {
			c.early.from, c.early.to = contiguous(before)
		}
	}
	c.settled = settledEnd(rows, m.cfg.StandbyLag, m.now())
	c.since = epoch
	c.copied = isCopy(rows, p.Log().FirstSegment())
	c.seam = m.findSeam(ctx, p, rows, c)
	m.coverages.set(p.Key(), c)
	return c, nil
}

// unknownEpoch is that of records whose history is lost: no log has it.
const unknownEpoch = -1

// epochsOf returns the leader epochs of the records in rows, the live segments of p.
//
// If p's log has the last record of the last segment in the uploader's own epoch, it has the same
// records up to there, and knows their epochs. Otherwise the segment's bundle has them. If the
// bucket has lost that, and p's log can replace the segment, the segment counts as one of unknown
// history. If the log cannot, the segment's bytes are asked.
func (m *Manager) epochsOf(ctx context.Context, p partition,
	rows []metadata.RemoteSegment) ([]commitlog.EpochEntry, error) {
	if len(rows) == 0 {
		return nil, nil
	}

	row := &rows[len(rows)-1]
	own := p.Log().Epochs()
	if epochAt(own, row.EndOffset-1) == row.LeaderEpoch {
		return slices.DeleteFunc(own, func(e commitlog.EpochEntry) bool { return e.StartOffset >= row.EndOffset }), nil
	}

	epochs, err := fetchEpochs(ctx, m.cfg.Bucket, row)
	replaceable := isReplaceable(row, p.Offsets())
	if errors.Is(err, ErrNotFound) && !replaceable {
		return m.epochsOfBytes(ctx, p, rows)
	}
	if err == nil || !replaceable || !m.lost(ctx, err) {
		return epochs, err
	}

	// No log has the unknown epoch. So uploadSealed takes the segment for another
	// history's, and replaces it.
	m.log.Error("the bucket has lost the index of a live segment", "topic", p.Topic(), "partition", p.Key().Partition,
		"key", IdxKey(row), "error", err)
	epochs, err = m.epochsOf(ctx, p, rows[:len(rows)-1])
	return append(epochs, commitlog.EpochEntry{Epoch: unknownEpoch, StartOffset: row.BaseOffset}), err
}

// lost reports whether err says that an object is gone or broken. It is not lost if the whole
// bucket is another one, or empty.
func (m *Manager) lost(ctx context.Context, err error) bool {
	var object *ObjectError
	if !errors.Is(err, ErrNotFound) && !(errors.As(err, &object) && object.Op == "decode") {
		return false
	}
	owner, err := readOwner(ctx, m.cfg.Bucket)
	return err == nil && owner == m.cfg.Owner.String()
}

// contiguous returns the range of offsets that the last ones of rows cover without a gap.
func contiguous(rows []metadata.RemoteSegment) (from, to int64) {
	i := len(rows) - 1
	for i > 0 && rows[i-1].EndOffset == rows[i].BaseOffset {
		i--
	}
	return rows[i].BaseOffset, rows[len(rows)-1].EndOffset
}

// settledEnd returns the end of those first ones of rows that have been live for longer than lag, 0
// if there are none. now is Postgres' time, by which rows say since when they are live. While it is
// not known (zero), all of them may be new.
func settledEnd(rows []metadata.RemoteSegment, lag time.Duration, now time.Time) int64 {
	if lag == 0 {
		return tieredEnd(rows)
	}

	young := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return now.Sub(r.ChangedAt) < lag })
	if young < 0 {
		young = len(rows)
	}
	return tieredEnd(rows[:young])
}
