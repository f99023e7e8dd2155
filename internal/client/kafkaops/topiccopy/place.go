package topiccopy

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// If either topic is compacted, each may lack records that the other has. The copy then goes on behind the last record
// that both have. What only one has before it must be explained by a later record of the same key.

// A targetRecord is one that the target has beyond its checkpoint.
type targetRecord struct {
	content  digest
	key      uint64 // a hash
	offset   int64
	gaps     int64 // offsets without a record between the checkpoint and this one
	original int64 // its offset in the source, or Unknown
	isValue  bool
}

// An unexplained is a value that only one topic has. The source must have its key at an offset from `from` on.
type unexplained struct {
	from     int64
	at, next int64 // where the topics differ
}

// A placeSearch finds where a copy goes on whose target has nothing but copies.
type placeSearch struct {
	*copier
	sourceEnd int64
	copies    []targetRecord // by content, then by offset
	gaps      int64          // of all these

	// The last pair of equal records ends at sourceAt and targetAt, and the target has passedGaps before.
	sourceAt, targetAt, passedGaps int64
	open                           map[uint64]unexplained // by key
}

// findPlace moves c behind what earlier runs have copied.
func (c *copier) findPlace(ctx context.Context, sourceEnd int64) error {
	s := &placeSearch{copier: c, sourceEnd: sourceEnd, sourceAt: c.next, targetAt: c.at, open: map[uint64]unexplained{}}
	if err := s.readTarget(ctx); err != nil {
		return err
	}
	if err := s.match(ctx); err != nil {
		return err
	}
	s.addTargetsOwn()
	if err := s.explain(ctx); err != nil {
		return err
	}

	c.next, c.at = s.sourceAt, c.end
	if c.snapshot.Compacts() { // the earlier run may have passed one since its checkpoint
		c.snapshot.NoteGap()
	}
	return nil
}

func (s *placeSearch) readTarget(ctx context.Context) error {
	target := cursor{from: s.to, end: s.end, committed: true}
	err := target.each(ctx, s.at, func(r *kgo.Record) (bool, error) {
		s.copies = append(s.copies, targetRecord{content: digestOf(r), key: hashOfKey(r), offset: r.Offset,
			gaps: r.Offset - s.at - int64(len(s.copies)), original: kafkaops.Unknown, isValue: r.Value != nil})
		return true, nil
	})

	s.gaps = s.end - s.at - int64(len(s.copies))
	slices.SortFunc(s.copies, func(a, b targetRecord) int {
		return cmp.Or(slices.Compare(a.content[:], b.content[:]), cmp.Compare(a.offset, b.offset))
	})
	return err
}

// match pairs the records that both topics have. Each copy took one offset of the target, so a record of the source
// can only be passed over for a gap in the target, and the other way round.
func (s *placeSearch) match(ctx context.Context) error {
	var unpaired int64       // records of the source from sourceAt on
	notCopied := s.sourceEnd // no run has reached this offset
	source := cursor{from: s.from, end: s.sourceEnd, committed: true}
	err := source.each(ctx, s.next, func(r *kgo.Record) (bool, error) {
		key := hashOfKey(r)
		if twin := s.findTwin(r, unpaired); twin != nil {
			twin.original = r.Offset
			s.sourceAt, s.targetAt, s.passedGaps = r.Offset+1, twin.offset+1, twin.gaps
			unpaired = 0
			delete(s.open, key)
			return s.targetAt < s.end, nil
		}
		if s.passedGaps+unpaired == s.gaps {
			notCopied = r.Offset
			return false, nil
		}

		unpaired++
		delete(s.open, key)
		if r.Value != nil {
			s.open[key] = unexplained{from: r.Offset + 1, at: s.targetAt, next: r.Offset}
		}
		return true, nil
	})
	if err != nil {
		return err
	}

	maps.DeleteFunc(s.open, func(_ uint64, u unexplained) bool { return u.next >= s.sourceAt }) // they get copied
	if s.end-s.targetAt > notCopied-s.sourceAt {
		return s.refusal(s.targetAt, s.sourceAt)
	}
	return nil
}

// findTwin returns the first record of the target that can be the copy of r, or nil.
func (s *placeSearch) findTwin(r *kgo.Record, unpaired int64) *targetRecord {
	content := digestOf(r)
	i := sort.Search(len(s.copies), func(i int) bool {
		t := &s.copies[i]
		order := slices.Compare(t.content[:], content[:])
		return order > 0 || order == 0 && t.offset >= s.targetAt && t.gaps >= s.passedGaps+unpaired
	})
	if i == len(s.copies) || s.copies[i].content != content || s.copies[i].offset-s.targetAt > r.Offset-s.sourceAt {
		return nil
	}
	return &s.copies[i]
}

// addTargetsOwn adds to open the keys whose last record in the target is a value that the source lacks.
func (s *placeSearch) addTargetsOwn() {
	slices.SortFunc(s.copies, func(a, b targetRecord) int { return cmp.Compare(a.offset, b.offset) })
	own := map[uint64]unexplained{}
	next := s.next
	for _, t := range s.copies {
		delete(own, t.key)
		if t.original != kafkaops.Unknown {
			next = t.original + 1
		} else if t.isValue {
			own[t.key] = unexplained{from: next, at: t.offset, next: next}
		}
	}

	for key, u := range own {
		if u.from >= s.open[key].from {
			s.open[key] = u
		}
	}
}

// explain returns an error unless the source has later records for all open keys.
func (s *placeSearch) explain(ctx context.Context) error {
	catchUp := kafkaops.CatchUp{Log: s.source.Log}
	visit := func(f kafkaops.Fetched) (bool, error) {
		catchUp.HasGaps = catchUp.HasGaps || f.HasGaps
		for _, r := range f.Records {
			key := hashOfKey(r)
			if u, isOpen := s.open[key]; isOpen && r.Offset >= u.from {
				delete(s.open, key)
			}
		}
		return len(s.open) > 0, nil
	}

	for span := (kafkaops.Span{First: s.next, End: s.sourceEnd}); len(s.open) > 0 && span.First < span.End; {
		err := kafkaops.ScanSpan(ctx, s.source.Log, span, visit)
		if err == nil {
			span, err = catchUp.Next(ctx, span.End)
		}
		if err != nil {
			return err
		}
	}
	if len(s.open) == 0 {
		return nil
	}

	first := slices.MinFunc(slices.Collect(maps.Values(s.open)), func(a, b unexplained) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.next, b.next))
	})
	return s.refusal(first.at, first.next)
}

func (s *placeSearch) refusal(at, next int64) error {
	if next >= s.sourceEnd {
		return fmt.Errorf("offset %d of the target is no copy of a record that the source has: name a new topic", at)
	}
	return s.noCopy(at, next)
}

func hashOfKey(r *kgo.Record) uint64 {
	key := keyOf(r)
	return binary.BigEndian.Uint64(key[:])
}
