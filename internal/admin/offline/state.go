package offline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"varve/commitlog"
	"varve/internal/admin/restore"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/segmentpage"
	"varve/metadata"
	"varve/tiering"
)

const (
	// cacheBytes is the memory for chunks that are read ahead.
	cacheBytes = 256 << 20
	// rowsAtOnce are listed at a time.
	rowsAtOnce = 1000
	// tailDelay is how long after a tail object an earlier one may still arrive.
	tailDelay = time.Minute
)

// A state is one reading of the metadata. It never changes.
type state struct {
	view   *restore.View
	reader *tiering.Reader
	logs   map[metadata.TopicPartition]*log // of the chosen partitions
}

// A log is what the bucket has of a partition.
type log struct {
	start, stable, end int64
	hasSegments        bool
	tiered             span  // from the first segment to the last
	holes              []gap // by offset: no segment has them
	missing            []gap // segments whose objects were not found
	bytes              int64 // of its own objects
	compactedTo        int64 // its segments may lack records in favour of those below

	firstOpen int64                  // where the first open transaction begins, or the end
	aborted   []commitlog.AbortedTxn // whose markers the bucket lacks, with the open ones
	// unknown are the last offsets if nothing says which transactions are open there; unknownErr says why.
	unknown    span
	unknownErr error
}

// A span is the offsets [from, to).
type span struct{ from, to int64 }

// A gap is offsets that the bucket lacks.
type gap span

func (g gap) Error() string { return "the bucket lacks offsets " + textfmt.OffsetRange(g.from, g.to) }

// errRemoved is no gap, and no later state has the records.
var errRemoved = errors.New("the cluster has removed them meanwhile")

// errCompacted refuses a later state to a reader, whose end stays that of the first one.
var errCompacted = errors.New("compaction has replaced records meanwhile by newer ones than the command reads, so " +
	"keys would be missing: repeat the command, or read through the brokers")

func load(ctx context.Context, cfg Config) (*state, error) {
	v, err := restore.ReadView(ctx, cfg.ViewOptions)
	if err != nil {
		return nil, err
	}
	s := &state{view: v, logs: map[metadata.TopicPartition]*log{},
		reader: tiering.NewReaderOf(v.Store, tiering.ReaderConfig{Bucket: v.Bucket, MemoryBytes: cacheBytes})}

	for tp := range v.Ends {
		if s.logs[tp], err = s.measure(ctx, tp); err != nil {
			s.close()
			return nil, err
		}
	}
	for _, row := range v.Missing {
		if l := s.logs[row.TopicPartition]; l != nil && row.EndOffset > l.start {
			l.missing = append(l.missing, gap{max(row.BaseOffset, l.start), row.EndOffset})
		}
	}

	if cfg.Committed {
		if err := s.decideTransactions(ctx); err != nil {
			s.close()
			return nil, err
		}
	}
	if !cfg.SkipsOpen {
		for _, l := range s.logs {
			l.stable = l.firstOpen
		}
	}
	return s, nil
}

// mayGetTails reports whether a gap may be a tail object that is still on its way.
func (s *state) mayGetTails() bool { return time.Since(s.view.ShippedAt) < tailDelay }

func (s *state) close() {
	s.reader.Close()
	s.view.Close()
}

// measure returns a log without regard to transactions.
func (s *state) measure(ctx context.Context, tp metadata.TopicPartition) (*log, error) {
	accepted, err := s.view.Store.AcceptedLosses(tp)
	if err != nil {
		return nil, err
	}

	l := &log{start: s.view.Image.Partition(tp).LogStartOffset}
	next := l.start
	isCopy := false
	for {
		rows, err := s.view.Store.LiveSegments(ctx, tp, next, rowsAtOnce)
		if err != nil {
			return nil, err
		}
		if len(rows) == 0 {
			break
		}
		for i := range rows {
			row := &rows[i]
			if !l.hasSegments {
				l.hasSegments, l.tiered.from = true, row.BaseOffset
			}
			if !s.view.Bucket.Has(tiering.LogKey(row)) {
				l.bytes += segmentpage.Of(row).OwnBytes
			}
			l.compactedTo = max(l.compactedTo, row.CompactedTo)
			isCopy = isCopy || row.IsOfCopy()
			l.addHole(gap{next, row.BaseOffset}, accepted)
			next = row.EndOffset
			l.tiered.to = next
		}
	}

	l.end = max(next, s.view.Ends[tp])
	l.stable, l.firstOpen = l.end, l.end
	if isCopy { // of a log that replicas compact, and nothing tells how far they have looked
		l.compactedTo = l.end
	}
	l.addHole(gap{next, l.end}, accepted)
	return l, nil
}

// addHole adds the offsets of g that no operator has given up. accepted are by offset.
func (l *log) addHole(g gap, accepted []metadata.RemoteSegment) {
	for i := 0; i < len(accepted) && g.from < g.to && accepted[i].BaseOffset < g.to; i++ {
		if g.from < accepted[i].BaseOffset {
			l.holes = append(l.holes, gap{g.from, accepted[i].BaseOffset})
		}
		g.from = max(g.from, accepted[i].EndOffset)
	}
	if g.from < g.to {
		l.holes = append(l.holes, g)
	}
}

func (l *log) gaps() []gap { return slices.Concat(l.holes, l.missing) }

func (l *log) lacksSomeOf(g gap) bool {
	overlaps := func(own gap) bool { return own.from < g.to && g.from < own.to }
	return l.end < g.to || slices.ContainsFunc(l.gaps(), overlaps)
}

// logAt returns the log of tp, or why it does not have an offset that an earlier state had.
func (s *state) logAt(tp metadata.TopicPartition, offset int64) (*log, error) {
	l := s.logs[tp]
	switch {
	case l == nil:
		return nil, fmt.Errorf("offsets from %d on were not read: %w", offset, errRemoved)
	case offset < l.start:
		return nil, fmt.Errorf("offsets %s were not read: %w", textfmt.OffsetRange(offset, l.start), errRemoved)
	}
	return l, nil
}

// readable returns up to where a reader gets from offset on, at most upTo. An error says why it gets nowhere.
func (l *log) readable(offset, upTo int64, committed bool) (int64, error) {
	if i := slices.IndexFunc(l.holes, func(g gap) bool { return g.to > offset }); i >= 0 {
		if l.holes[i].from <= offset {
			return 0, gap{offset, l.holes[i].to}
		}
		upTo = min(upTo, l.holes[i].from)
	}

	end, cause := l.end, error(gap{offset, upTo})
	if committed {
		end = l.stable
	}
	if committed && l.unknownErr != nil && l.unknown.from < end {
		end = l.unknown.from
		cause = fmt.Errorf("which of offsets %s are committed is unknown: %w",
			textfmt.OffsetRange(l.unknown.from, l.unknown.to), l.unknownErr)
	}
	if offset >= end {
		return 0, cause
	}
	return min(upTo, end), nil
}

// explain adds the offsets to the error of a read at offset, which are the rest of its segment. The cause may be an
// object of a later one.
func (s *state) explain(ctx context.Context, tp metadata.TopicPartition, offset int64, cause error) error {
	rows, err := s.view.Store.LiveSegments(ctx, tp, offset, 1)
	if err != nil || len(rows) == 0 {
		return cause
	}
	if object, ok := errors.AsType[*objstore.ObjectError](cause); ok {
		cause = object
	}
	return fmt.Errorf("offsets %s cannot be read: %w", textfmt.OffsetRange(offset, rows[0].EndOffset), cause)
}
