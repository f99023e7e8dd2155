package kafkaops

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
)

// A stateLog is a compacted partition. A fetch returns one record, or one gap.
type stateLog struct {
	written, left []*kgo.Record // by offset; left has nil for a gap
	compaction    Compaction
	before        func(offset int64) // a fetch; may be nil
}

// newStateLog returns a log whose tombstones may go at once.
func newStateLog(keys string) *stateLog {
	l := &stateLog{compaction: Compaction{IsOn: true}}
	l.write(keys)
	return l
}

// write appends a record for each key. One that begins with a minus gets a tombstone.
func (l *stateLog) write(keys string) {
	for word := range strings.FieldsSeq(keys) {
		key, isTombstone := strings.CutPrefix(word, "-")
		r := &kgo.Record{Key: []byte(key), Value: []byte{}, Offset: int64(len(l.written))}
		if isTombstone {
			r.Value = nil
		}
		l.written, l.left = append(l.written, r), append(l.left, r)
	}
}

// compact leaves the last record of each key, unless that is a tombstone.
func (l *stateLog) compact() {
	last := stateOf(l.written)
	for i, r := range l.written {
		if offset, ok := last[string(r.Key)]; !ok || offset != r.Offset {
			l.left[i] = nil
		}
	}
}

// at has keys written and the log compacted, just before the first fetch of an offset.
func (l *stateLog) at(offset int64, keys string) {
	l.before = func(fetched int64) {
		if fetched == offset {
			l.before = nil
			l.write(keys)
			l.compact()
		}
	}
}

// stateOf returns the offset of each key's value.
func stateOf(records []*kgo.Record) map[string]int64 {
	state := map[string]int64{}
	for _, r := range records {
		state[string(r.Key)] = r.Offset
		if r.Value == nil {
			delete(state, string(r.Key))
		}
	}
	return state
}

func (l *stateLog) Range(context.Context, PartitionInfo) LogRange {
	return LogRange{End: int64(len(l.left))}
}

func (l *stateLog) Fetch(_ context.Context, _ PartitionInfo, offset int64) (Fetched, error) {
	if l.before != nil {
		l.before(offset)
	}
	next := offset
	for next < int64(len(l.left)) && l.left[next] == nil {
		next++
	}
	if next > offset {
		return Fetched{Next: next, HasGaps: true}, nil
	}
	return Fetched{Next: offset + 1, Records: []*kgo.Record{l.left[offset]}}, nil
}

func (l *stateLog) config() SnapshotConfig {
	return SnapshotConfig{Log: l, Compaction: l.compaction, MaxKeys: 100,
		Describe: func(context.Context) Compaction { return l.compaction }}
}

// read reads from an offset on. Without an error, it wants the result to be the state at its end.
func (l *stateLog) read(t *testing.T, s *Snapshot, next int64) (end int64, err error) {
	t.Helper()
	got := slices.Clone(l.written[:next])
	for end = int64(len(l.left)); next < end && err == nil; {
		_ = ScanSpan(t.Context(), l, Span{First: next, End: end}, func(f Fetched) (bool, error) { // never fails
			s.Take(f)
			got = append(got, f.Records...)
			return true, nil
		})
		next = end
		end, err = s.Extend(t.Context(), end)
	}
	if want := stateOf(l.written[:end]); err == nil && s.Compacts() && !maps.Equal(stateOf(got), want) {
		t.Errorf("the state at offset %d is %v, not %v", end, want, stateOf(got))
	}
	return end, err
}

func TestAReadOfACompactedLogGivesOneOfItsStates(t *testing.T) {
	t.Parallel()
	const week = 7 * defaultTombstoneMs
	for name, c := range map[string]struct {
		meanwhile string
		change    func(*stateLog, *SnapshotConfig)
		end       int64
		err       error
	}{
		"keys move":                {meanwhile: "a c", end: 5},
		"no gap is met":            {meanwhile: "a", end: 3},
		"an unread key is deleted": {meanwhile: "-c", end: 4},
		"a read key is deleted":    {meanwhile: "-a c", end: 5, err: ErrMissedDeletions},
		"it comes back":            {meanwhile: "-a c a", end: 6},
		"too many keys": {meanwhile: "c", end: 4, err: ErrUncheckedDeletions,
			change: func(_ *stateLog, cfg *SnapshotConfig) { cfg.MaxKeys = 1 }},
		"tombstones are kept for long": {meanwhile: "c", end: 4, change: func(l *stateLog, cfg *SnapshotConfig) {
			cfg.MaxKeys, cfg.Compaction.TombstoneMs, l.compaction.TombstoneMs = 1, week, week
		}},
		"they are no longer": {meanwhile: "-a c", end: 5, err: ErrMissedDeletions,
			change: func(_ *stateLog, cfg *SnapshotConfig) { cfg.Compaction.TombstoneMs = week }},
		"compaction is switched on": {meanwhile: "c", end: 4, change: func(l *stateLog, cfg *SnapshotConfig) {
			cfg.Compaction, l.compaction.TombstoneMs = Compaction{TombstoneMs: week}, week
		}},
		"the gap has another cause": {meanwhile: "c", end: 3, change: func(l *stateLog, cfg *SnapshotConfig) {
			cfg.Compaction, l.compaction = Compaction{}, Compaction{}
		}},
	} {
		l := newStateLog("a b c")
		l.at(1, c.meanwhile)
		cfg := l.config()
		if c.change != nil {
			c.change(l, &cfg)
		}
		if end, err := l.read(t, NewSnapshot(cfg), 0); end != c.end || !errors.Is(err, c.err) {
			t.Errorf("%s: the read ends at %d with %v, want %d with %v", name, end, err, c.end, c.err)
		}
	}
}

func TestAReadOfABusyLogEnds(t *testing.T) {
	t.Parallel()
	l := newStateLog("a a b")
	l.compact()
	l.before = func(int64) { l.write("a") }
	if _, err := l.read(t, NewSnapshot(l.config()), 0); err != nil {
		t.Errorf("beside a producer: %v", err)
	}

	l = newStateLog("a")
	l.before = func(int64) {
		l.write("a")
		l.compact()
	}
	if _, err := l.read(t, NewSnapshot(l.config()), 0); !errors.Is(err, errOutrun) {
		t.Errorf("beside a pass for each record: %v", err)
	}
}

func TestReadsAmongDrawnPassesAreRightOrFail(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	keys := strings.Fields("a b c d a b c d -a -b")
	succeeded := 0
	for range 500 {
		l := newStateLog("a b c d a")
		l.before = func(int64) {
			if random.IntN(3) == 0 {
				l.write(keys[random.IntN(len(keys))])
			}
			if random.IntN(4) == 0 {
				l.compact()
			}
		}
		if _, err := l.read(t, NewSnapshot(l.config()), 0); err == nil {
			succeeded++
		}
	}
	if succeeded < 250 {
		t.Errorf("only %d reads have succeeded", succeeded)
	}
}

func TestAResumedReadChecksTheEarlierResult(t *testing.T) {
	t.Parallel()
	resume := func(meanwhile string, earlier Resumption, hasResult bool) (*Snapshot, error) {
		l := newStateLog("a b " + meanwhile)
		l.compaction.TombstoneMs = defaultTombstoneMs
		l.compact()
		cfg := l.config()
		cfg.Resumes = new(ParseResumption(earlier.String()))
		if hasResult {
			cfg.Result = func(_ context.Context, visit func(*kgo.Record)) error {
				visit(l.written[0])
				visit(l.written[1])
				return nil
			}
		}
		s := NewSnapshot(cfg)
		_, err := l.read(t, s, 2)
		return s, err
	}
	recent := Resumption{SinceMs: time.Now().UnixMilli(), TombstoneMs: defaultTombstoneMs}
	raised := Resumption{SinceMs: recent.SinceMs}

	if _, err := resume("c c", recent, false); err != nil {
		t.Errorf("soon after: %v", err)
	}
	if _, err := resume("c", Resumption{}, false); err != nil {
		t.Errorf("without a gap: %v", err)
	}
	if s, err := resume("c c", Resumption{}, true); err != nil || !s.Resumption().keepsTombstones() {
		t.Errorf("without a deletion: %v, %v", s.Resumption(), err)
	}
	if _, err := resume("c c", raised, false); !errors.Is(err, ErrUncheckedDeletions) {
		t.Errorf("after delete.retention.ms was raised: %v", err)
	}

	failed, err := resume("-a c", Resumption{}, true)
	if !errors.Is(err, ErrMissedDeletions) {
		t.Errorf("with a deletion: %v", err)
	}
	if _, err := resume("c", failed.Resumption(), false); err == nil {
		t.Error("a read behind the gap has forgotten it")
	}
}

func TestOnlyAJumpOverAGapMovesTheEnd(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]int64{"a b c d": 3, "a b b d": 4} {
		l := newStateLog(keys)
		l.compact()
		s := NewSnapshot(l.config())
		s.NoteJump(1, 2)
		if end, err := s.Extend(t.Context(), 3); end != want || err != nil {
			t.Errorf("%s: the end is %d, want %d: %v", keys, end, want, err)
		}
	}
}

func TestAMarkerWithoutAProducerIsAGap(t *testing.T) {
	t.Parallel()
	commit := record.Marker{Commit: true}
	if hasGaps(record.NewMarker(7, 0, commit, 0), 0) || !hasGaps(record.NewMarker(-1, -1, commit, 0), 0) {
		t.Error("markers are not told apart")
	}
}
