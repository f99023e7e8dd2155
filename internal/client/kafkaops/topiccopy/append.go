package topiccopy

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A target with other producers has its copies at unknown offsets. They are found by content and timestamp, which needs
// no checkpoint, and also finds records that have come to the source from the target.

// windowRecords is how many records of the source are looked for at a time. Each takes about 70 bytes.
const windowRecords = 500_000

// A digest stands for the timestamp, key, value and headers of a record.
type digest [16]byte

// A tally counts equal records. The first ones in the source are those that the target has.
type tally struct {
	earlier int32 // in the source, before the window
	wanted  int32 // in the window
	found   int32 // in the target
	last    int64 // the offset of the last one in the window
}

// A window is a part of the source.
type window struct {
	end            int64
	oldest, newest int64 // timestamps
	tallies        map[digest]tally
	unfound        int // records of the target that could still be counted

	// overwritten has, for each key of the window, the newest timestamp of the target's own records with it. It is nil
	// unless the target is compacted, where an appended older value would replace the newer one.
	overwritten map[digest]int64
	superseded  int64 // records that were left out for that

	// copiedTo has the offset of each key's last record that is found. It is nil unless the target is compacted, and
	// so may have removed the copies of the earlier ones. Those must not be written behind it.
	copiedTo map[digest]int64
	// rewritten are the keys that earlier windows have written to such a target, without knowing of their later
	// records. Those have to be written again.
	rewritten map[digest]bool
	isLast    bool
}

func (c *copier) appendUpTo(ctx context.Context, end int64) error {
	for c.next < end {
		w, err := c.compare(ctx, end)
		if err != nil {
			return err
		}
		err = c.copyUpTo(ctx, w.end, w.skipFound)
		c.superseded += w.superseded
		if err != nil {
			return err
		}
	}
	return nil
}

// compare returns the next window, with what the target had of it before this run.
func (c *copier) compare(ctx context.Context, end int64) (*window, error) {
	// Without start offsets, only an interrupted run has left copies. Unrelated topics are so never searched whole.
	sourceFloor, targetFloor := c.began.Next, c.began.at
	if c.checkpoints.hasRanges {
		sourceFloor, targetFloor = c.began.First, 0
	}
	if targetFloor >= c.end {
		return &window{end: end}, nil
	}

	w, err := c.readWindow(ctx, end)
	if err != nil {
		return nil, err
	}
	if len(w.tallies) == 0 {
		return w, nil
	}

	since, err := c.to.firstSince(ctx, w.oldest)
	if err != nil {
		return nil, err
	}
	if since >= c.end {
		return w, nil
	}

	if err := c.countEarlier(ctx, w, sourceFloor); err != nil {
		return nil, err
	}
	return w, c.countFound(ctx, w, max(targetFloor, since))
}

func (c *copier) readWindow(ctx context.Context, end int64) (*window, error) {
	w := &window{end: end, oldest: math.MaxInt64, newest: math.MinInt64, tallies: map[digest]tally{}, isLast: true}
	if c.keepsNewer {
		w.overwritten = map[digest]int64{}
	}
	if c.isTargetCompacted {
		w.copiedTo, w.rewritten = map[digest]int64{}, c.rewritten
	}

	source := cursor{from: c.from, end: end, committed: true}
	return w, source.each(ctx, c.next, func(r *kgo.Record) (bool, error) {
		if w.unfound == windowRecords {
			w.end, w.isLast = r.Offset, false
			return false, nil
		}

		id := digestOf(r)
		t := w.tallies[id]
		t.wanted++
		t.last = r.Offset
		w.tallies[id] = t
		w.unfound++

		if c.keepsNewer {
			w.overwritten[keyOf(r)] = math.MinInt64
		}

		w.oldest = min(w.oldest, r.Timestamp.UnixMilli())
		w.newest = max(w.newest, r.Timestamp.UnixMilli())
		return true, nil
	})
}

// countEarlier counts the records before the window that equal one in it. Their copies are not the window's.
func (c *copier) countEarlier(ctx context.Context, w *window, floor int64) error {
	if floor >= c.next {
		return nil
	}
	since, err := c.from.firstSince(ctx, w.oldest)
	if err != nil {
		return err
	}

	source := cursor{from: c.from, end: c.next, committed: true}
	return source.each(ctx, max(floor, since), func(r *kgo.Record) (bool, error) {
		if id, t, isWanted := w.find(r); isWanted {
			t.earlier++
			w.tallies[id] = t
			w.unfound++
		}
		return true, nil
	})
}

// countFound counts the records of the target that equal one in the window.
func (c *copier) countFound(ctx context.Context, w *window, floor int64) error {
	stable, err := c.to.LogRange(ctx, true)
	if err != nil {
		return err
	}

	history := cursor{from: c.from, end: c.began.shared}
	count := func(r *kgo.Record) (bool, error) {
		id, t, isWanted := w.find(r)
		isUndecided := r.Offset >= stable.End && r.Attrs.IsTransactional()
		if !isWanted && !isUndecided && r.Offset >= c.began.shared {
			w.noteOwn(r)
		}
		if !isWanted || t.found == t.earlier+t.wanted || isUndecided {
			return true, nil
		}

		// What both have at the same offset, from before the start offset, is no copy of a later record.
		twin, err := history.seek(ctx, r.Offset)
		if err != nil || twin != nil && twin.Offset == r.Offset && isCopy(twin, r) {
			return true, err
		}

		t.found++
		w.tallies[id] = t
		w.unfound--
		if w.copiedTo != nil {
			key := keyOf(r)
			w.copiedTo[key] = max(w.copiedTo[key], t.last)
		}
		return w.unfound > 0, nil
	}

	// Copies may lie behind a transaction that another producer has open.
	committed := cursor{from: c.to, end: min(stable.End, c.end), committed: true}
	if err := committed.each(ctx, floor, count); err != nil || w.unfound == 0 {
		return err
	}
	rest := cursor{from: c.to, end: c.end}
	return rest.each(ctx, max(floor, stable.End), count)
}

// find returns the tally of the window's records that equal r.
func (w *window) find(r *kgo.Record) (id digest, t tally, ok bool) {
	if millis := r.Timestamp.UnixMilli(); len(w.tallies) == 0 || millis < w.oldest || millis > w.newest {
		return id, t, false
	}
	id = digestOf(r)
	t, ok = w.tallies[id]
	return id, t, ok
}

// noteOwn takes in a record that was written to the target, and is no copy of one in the window.
func (w *window) noteOwn(r *kgo.Record) {
	if w.overwritten == nil {
		return
	}
	key := keyOf(r)
	if newest, isWanted := w.overwritten[key]; isWanted {
		w.overwritten[key] = max(newest, r.Timestamp.UnixMilli())
	}
}

func keyOf(r *kgo.Record) digest {
	sum := sha256.Sum256(r.Key)
	return digest(sum[:])
}

// skipFound is the filter for the window's records.
func (w *window) skipFound(_ context.Context, records []*kgo.Record) ([]*kgo.Record, error) {
	return slices.DeleteFunc(records, w.skips), nil
}

func (w *window) skips(r *kgo.Record) bool {
	id, t, _ := w.find(r)
	isFound := t.found > t.earlier
	if isFound {
		t.found--
		w.tallies[id] = t
	}
	if w.copiedTo == nil {
		return isFound
	}

	key := keyOf(r)
	switch {
	case isFound && !w.rewritten[key]:
		return true
	case w.overwritten != nil && w.overwritten[key] > r.Timestamp.UnixMilli():
		w.superseded++
		return true
	case r.Offset < w.copiedTo[key]:
		return true
	}
	if !w.isLast {
		w.rewritten[key] = true
	}
	return false
}

// checkOnlyRun returns an error if a record, whose copy has got the offset base, was also written by somebody else.
func (c *copier) checkOnlyRun(ctx context.Context, original *kgo.Record, base int64) error {
	others := cursor{from: c.to, end: base}
	return others.each(ctx, c.at, func(r *kgo.Record) (bool, error) {
		if isCopy(r, original) && !r.Attrs.IsTransactional() {
			return false, fmt.Errorf("another copy runs at the same time, so the target has records twice, from "+
				"offsets %d and %d on: run one at a time", r.Offset, base)
		}
		return true, nil
	})
}

func digestOf(r *kgo.Record) digest {
	hash := sha256.New()
	writeNumber := func(n int64) { hash.Write(binary.AppendVarint(nil, n)) }
	writeField := func(data []byte) {
		if data == nil {
			writeNumber(-1)
			return
		}
		writeNumber(int64(len(data)))
		hash.Write(data)
	}

	writeNumber(r.Timestamp.UnixMilli())
	writeField(r.Key)
	writeField(r.Value)
	for _, h := range r.Headers {
		writeField([]byte(h.Key))
		writeField(h.Value)
	}
	return digest(hash.Sum(nil))
}
