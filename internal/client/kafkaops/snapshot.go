package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
)

const (
	// MaxSnapshotKeys is how many keys the Snapshots of a command remember together. Each takes about 30 bytes.
	MaxSnapshotKeys = 8_000_000
	// maxJumps is how many jumps a Snapshot keeps apart.
	maxJumps = 1024
	// maxNamedKeys is how many keys an error names.
	maxNamedKeys = 20
)

// The errors of a Snapshot whose reader has got all that the log has, but not all deletions.
var (
	ErrMissedDeletions    = errors.New("compaction or retention has removed tombstones before they were read")
	ErrUncheckedDeletions = errors.New("compaction may have removed tombstones before they were read")
)

// SnapshotConfig says what a Snapshot watches.
type SnapshotConfig struct {
	Log        Log
	Partition  PartitionInfo
	Compaction Compaction                       // before the read
	Describe   func(context.Context) Compaction // as it is now

	// Resumes is of the read that this one continues; nil: there is none.
	Resumes *Resumption
	// Result calls visit with all records that the reader has taken, also in earlier reads. If it is nil, the Snapshot
	// remembers up to MaxKeys keys.
	Result  func(ctx context.Context, visit func(*kgo.Record)) error
	MaxKeys int
	// Remedy ends the errors about deletions; empty: to raise delete.retention.ms.
	Remedy string
}

// A Snapshot makes a read up to the end of a partition give a state that the partition has had, although compaction
// goes on. The reader tells it what it reads, and calls Extend at its end. It is not safe for concurrent use.
//
// Only a gap in the offsets can make the result wrong, in two ways:
//   - A value has gone in favour of one behind the reader's end. So the reader catches up.
//   - A tombstone has gone whose value the reader has. That takes delete.retention.ms, unless retention removes it.
//     Each key of the result must then still have a record in the log.
type Snapshot struct {
	cfg     SnapshotConfig
	catchUp CatchUp
	jumps   []Span
	hasGaps bool // unlike that of catchUp, it stays set

	began     time.Time
	resumable Resumption // for a later read; its HasGaps stays set until this one has ended well
	checked   Resumption // the same as of the last comparison with the log

	// keys has the hashes of the keys that have a value in the result. One is false while the log seems to lack it.
	// nil: they are not known.
	keys        map[uint64]bool
	seed        maphash.Seed
	first       int64 // no value of these is below this offset; Unknown: there has been none
	isUnchecked bool
}

// NewSnapshot is called before the first record is read.
func NewSnapshot(cfg SnapshotConfig) *Snapshot {
	s := &Snapshot{cfg: cfg, began: time.Now(), seed: maphash.MakeSeed(), first: Unknown}
	s.resumable = Resumption{SinceMs: s.began.UnixMilli(), TombstoneMs: cfg.Compaction.TombstoneMs}
	if cfg.Resumes != nil {
		s.resumable = *cfg.Resumes
		s.resumable.TombstoneMs = min(s.resumable.TombstoneMs, cfg.Compaction.TombstoneMs)
	}
	s.checked = s.resumable
	s.catchUp = CatchUp{Log: cfg.Log, Partition: cfg.Partition, HasGaps: s.resumable.HasGaps}

	if cfg.Compaction.IsOn && cfg.Resumes == nil && cfg.Result == nil {
		s.keys = map[uint64]bool{}
	}
	return s
}

// Compacts reports whether the topic is compacted, as far as the Snapshot knows.
func (s *Snapshot) Compacts() bool { return s.cfg.Compaction.IsOn }

// IsResumed reports whether the read continues an earlier one.
func (s *Snapshot) IsResumed() bool { return s.cfg.Resumes != nil }

// HasGaps reports whether offsets that were read have lost their records.
func (s *Snapshot) HasGaps() bool { return s.hasGaps }

// IsCatchingUp reports whether Extend has moved the end.
func (s *Snapshot) IsCatchingUp() bool { return s.catchUp.rounds > 0 }

// Resumption returns what a read needs that continues behind the records so far.
func (s *Snapshot) Resumption() Resumption { return s.resumable }

// Take notes a response whose records all go into the result.
func (s *Snapshot) Take(f Fetched) {
	if f.HasGaps {
		s.NoteGap()
	}
	for _, r := range f.Records {
		s.NoteRecord(r.Offset, r.Key, r.Value != nil)
	}
}

// NoteRecord notes a record. isValue is false for a tombstone, and for a record that a filter leaves out.
func (s *Snapshot) NoteRecord(offset int64, key []byte, isValue bool) {
	if s.keys == nil || key == nil {
		return
	}
	hash := maphash.Bytes(s.seed, key)
	if !isValue {
		delete(s.keys, hash)
		return
	}

	s.keys[hash] = true
	if s.first == Unknown {
		s.first = offset
	}
	if s.cfg.Result == nil && len(s.keys) > s.cfg.MaxKeys {
		s.isUnchecked = s.countMissing() > 0
		s.keys = nil
	}
}

// NoteGap notes that some offsets have lost their records.
func (s *Snapshot) NoteGap() {
	s.hasGaps = true
	s.catchUp.HasGaps = true
	s.resumable.HasGaps = true
}

// NoteRemoval notes that the log's start has passed offsets that were not read. Their tombstones are gone, however new
// they were.
func (s *Snapshot) NoteRemoval() {
	s.NoteGap()
	s.checked.TombstoneMs = 0
	s.resumable.TombstoneMs = 0
}

// NoteSkip notes that an index has moved the reader past offsets, which may have lost their records. That is too
// little evidence to read on in a topic that may not be compacted at all.
func (s *Snapshot) NoteSkip() {
	if !s.cfg.Compaction.IsAssumed {
		s.NoteGap()
	}
}

// NoteJump notes that a client has given no record for the offsets [first, end). They may be a gap, or aborted.
func (s *Snapshot) NoteJump(first, end int64) {
	switch {
	case first >= end:
	case len(s.jumps) == maxJumps:
		s.jumps[maxJumps-1].End = end
	default:
		s.jumps = append(s.jumps, Span{s.cfg.Partition, first, end})
	}
}

// Extend is called when all below end is read. It returns up to where the reader has to go on before it calls Extend
// again, or end if the result is complete. In a topic that is not compacted that is always so.
func (s *Snapshot) Extend(ctx context.Context, end int64) (int64, error) {
	if s.catchUp.HasGaps || len(s.jumps) > 0 {
		s.describeAgain(ctx)
	}
	if !s.Compacts() {
		return end, nil
	}
	if err := s.findGap(ctx); err != nil {
		return end, err
	}

	// The comparison comes first: the catching up then confirms the keys whose records have only moved.
	if s.catchUp.HasGaps && !s.checked.keepsTombstones() {
		if err := s.compareKeys(ctx, end); err != nil {
			return end, err
		}
	}
	span, err := s.catchUp.Next(ctx, end)
	if err != nil || span.End > end {
		return span.End, err
	}

	if err := s.checkDeletions(ctx); err != nil {
		return end, err
	}
	s.Accept()
	return end, nil
}

// Accept lets later reads take the result so far for complete.
func (s *Snapshot) Accept() {
	s.resumable = Resumption{SinceMs: s.began.UnixMilli(), TombstoneMs: s.cfg.Compaction.TombstoneMs}
}

// describeAgain takes in settings that have changed during the read.
func (s *Snapshot) describeAgain(ctx context.Context) {
	if s.cfg.Compaction.IsAssumed {
		return
	}
	now := s.cfg.Describe(ctx)
	if now.IsAssumed {
		return
	}

	known := &s.cfg.Compaction
	known.IsOn = known.IsOn || now.IsOn
	known.TombstoneMs = min(known.TombstoneMs, now.TombstoneMs)
	s.checked.TombstoneMs = min(s.checked.TombstoneMs, now.TombstoneMs)
	s.resumable.TombstoneMs = min(s.resumable.TombstoneMs, now.TombstoneMs)
}

// findGap reads the jumps again, until one is a gap.
func (s *Snapshot) findGap(ctx context.Context) error {
	var read int64
	for _, jump := range s.jumps {
		if s.catchUp.HasGaps {
			break
		}
		jump.First = max(jump.First, read)
		err := ScanSpan(ctx, s.cfg.Log, jump, func(f Fetched) (bool, error) {
			read = f.Next
			if f.HasGaps {
				s.NoteGap()
			}
			return !f.HasGaps, nil
		})
		if err != nil {
			return err
		}
	}
	s.jumps = nil
	return nil
}

// compareKeys finds the keys of the result that have no record below end any more. A tombstone outlives the values
// that it deletes, so the reader has missed none of the other keys.
func (s *Snapshot) compareKeys(ctx context.Context, end int64) error {
	s.checked = Resumption{SinceMs: time.Now().UnixMilli(), TombstoneMs: s.cfg.Compaction.TombstoneMs}
	if s.cfg.Result != nil {
		s.keys, s.first = map[uint64]bool{}, 0
		err := s.cfg.Result(ctx, func(r *kgo.Record) { s.NoteRecord(r.Offset, r.Key, r.Value != nil) })
		if err != nil {
			return err
		}
	}
	s.isUnchecked = s.keys == nil
	missing := len(s.keys)
	if missing == 0 {
		return nil
	}

	for hash := range s.keys {
		s.keys[hash] = false
	}
	return ScanSpan(ctx, s.cfg.Log, Span{s.cfg.Partition, s.first, end}, func(f Fetched) (bool, error) {
		for _, r := range f.Records {
			hash := maphash.Bytes(s.seed, r.Key)
			if isFound, isWanted := s.keys[hash]; isWanted && !isFound {
				s.keys[hash] = true
				missing--
			}
		}
		return missing > 0, nil
	})
}

// checkDeletions returns an error if the result may have a key that the log has deleted.
func (s *Snapshot) checkDeletions(ctx context.Context) error {
	remedy := cmp.Or(s.cfg.Remedy, "raise delete.retention.ms of the topic, and read it again from its start")
	if s.isUnchecked {
		return fmt.Errorf("%w, so the result may have deleted keys: %s", ErrUncheckedDeletions, remedy)
	}
	if missing := s.countMissing(); missing > 0 {
		return fmt.Errorf("%w, so the result has %s that the source no longer has%s: %s", ErrMissedDeletions,
			textfmt.Count(missing, "key"), s.nameMissing(ctx), remedy)
	}
	return nil
}

// nameMissing returns some of the keys that the log lacks, in parentheses. It is empty if only their hashes are known.
func (s *Snapshot) nameMissing(ctx context.Context) string {
	if s.cfg.Result == nil {
		return ""
	}

	var names []string
	named := map[uint64]bool{}
	err := s.cfg.Result(ctx, func(r *kgo.Record) {
		hash := maphash.Bytes(s.seed, r.Key)
		isFound, isWanted := s.keys[hash]
		if isWanted && !isFound && !named[hash] && len(names) < maxNamedKeys {
			named[hash] = true
			names = append(names, strconv.Quote(string(r.Key)))
		}
	})
	if err != nil || len(names) == 0 {
		return "" // the loss is the error that matters
	}
	return " (" + strings.Join(names, ", ") + ")"
}

func (s *Snapshot) countMissing() (missing int) {
	for _, isFound := range s.keys {
		if !isFound {
			missing++
		}
	}
	return missing
}
