package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// scanBytes is about how much a scan takes of a partition at a time. It holds no more than that.
const scanBytes = 1 << 20

// maxScanKeys is how many keys of a compacted partition a scan remembers.
const maxScanKeys = 100_000

// errLimit ends a scan before its range.
var errLimit = errors.New("a limit is reached")

// HasRest returns true if a part of the range is still to be scanned.
func (r *Reading) HasRest() bool { return slices.ContainsFunc(r.Cursors, r.hasMore) }

// Offsets returns how many offsets are still to be scanned.
func (r *Reading) Offsets() (total int64) {
	for _, c := range r.Cursors {
		total += max(c.End-c.At, 0)
	}
	return total
}

// Scan calls take with each record, one partition after the other, and moves the cursors behind
// those that take has accepted. It ends without an error at the limit of records, and at the first
// fetch that would begin after patience. HasRest tells these ends from that of the range.
// The reading must go forward.
func (r *Reading) Scan(ctx context.Context, limit int64, patience time.Duration,
	take func(*kgo.Record) error) (taken int64, err error) {
	s := &scan{Reading: r, limit: limit, deadline: time.Now().Add(patience), take: take}
	if r.IsState {
		s.compaction = r.Compaction(ctx)
	}

	for _, c := range r.Cursors {
		if !r.hasMore(c) {
			continue
		}
		err := s.readPartition(ctx, c)
		if errors.Is(err, errLimit) {
			break
		}
		if err != nil {
			return s.taken, err
		}
	}
	return s.taken, nil
}

// A scan is one call of Scan.
type scan struct {
	*Reading
	compaction   kafkaops.Compaction // zero unless IsState
	limit, taken int64
	deadline     time.Time
	take         func(*kgo.Record) error
}

func (s *scan) readPartition(ctx context.Context, c *Cursor) error {
	snapshot := kafkaops.NewSnapshot(kafkaops.SnapshotConfig{Log: scanLog{s.Reading}, Partition: c.PartitionInfo,
		Compaction: s.compaction, Describe: s.Compaction, Resumes: s.Resumes, MaxKeys: maxScanKeys})
	s.Resumes = nil
	first := c.At

	for s.hasMore(c) {
		err := s.step(ctx, c, snapshot)
		if err != nil && snapshot.Compacts() && (c.At > first || snapshot.IsResumed()) {
			s.Resumes = new(snapshot.Resumption())
		}
		if err == nil && s.IsState && !s.hasMore(c) {
			c.End, err = snapshot.Extend(ctx, c.End)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// step takes the records of one fetch.
func (s *scan) step(ctx context.Context, c *Cursor, snapshot *kafkaops.Snapshot) error {
	if time.Now().After(s.deadline) {
		return errLimit
	}
	before := c.At
	if !snapshot.IsCatchingUp() { // each skip would call for another round
		s.skip(ctx, c)
	}
	if c.At > before {
		snapshot.NoteSkip()
	}
	if !s.hasMore(c) {
		return nil
	}

	got, err := s.fetchNext(c.PartitionInfo, c.At)
	if err != nil {
		return err
	}
	got = got.Below(c.End)
	if got.HasGaps {
		snapshot.NoteGap()
	}

	for record, v := range s.examineAll(ctx, got.Records) {
		c.At = record.Offset
		snapshot.NoteRecord(record.Offset, record.Key, v.matches && record.Value != nil)
		if v.outage != nil {
			return v.outage
		}
		if !v.matches {
			continue
		}
		if s.taken == s.limit {
			return errLimit
		}
		if err := s.take(record); err != nil {
			return err
		}
		s.taken++
	}
	c.At = got.Next
	return nil
}

// A scanLog is a kafkaops.Log with a person's permissions.
type scanLog struct{ reading *Reading }

// Range implements kafkaops.Log.
func (l scanLog) Range(_ context.Context, p kafkaops.PartitionInfo) kafkaops.LogRange {
	return l.reading.Range(p, l.reading.Committed)
}

// Fetch implements kafkaops.Log.
func (l scanLog) Fetch(_ context.Context, p kafkaops.PartitionInfo, offset int64) (kafkaops.Fetched, error) {
	return l.reading.fetchNext(p, offset)
}

// fetchNext reads a partition once. It asks for the right each time, because a scan may outlast it,
// and other brokers do not know the person's address.
func (r *Reading) fetchNext(p kafkaops.PartitionInfo, offset int64) (kafkaops.Fetched, error) {
	if err := r.Authorize(); err != nil {
		return kafkaops.Fetched{}, err
	}
	return r.Fetch(p, offset, scanBytes, r.Committed)
}
