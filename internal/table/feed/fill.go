package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"varve/commitlog/record"
	"varve/internal/table"
	"varve/internal/table/convert"
	"varve/internal/table/source"
	"varve/internal/table/work"
)

// readAhead is how many chunks a file has in memory or on their way: 100 MB/s from a bucket that takes 150 ms for one.
const readAhead = 4

// A cursor is what remains to be read of a partition.
type cursor struct {
	source.Reader
	*partition
	todo []table.Range
}

// progress stands for the time of the next record, from 0 to 1.
func (c *cursor) progress() float64 {
	return float64(c.todo[0].Start-c.logStart) / float64(max(c.HighWatermark-c.logStart, c.stable-c.logStart, 1))
}

func (f *Feed) cursors(v *view, ranges []table.Range) (cursors []*cursor) {
	var buffer []byte
	for i := range v.partitions {
		p := &v.partitions[i]
		if todo := table.OfPartition(ranges, p.Partition); len(todo) > 0 {
			remote := f.cfg.Scan(v.settings.Partitions[i].TopicPartition, p.epoch)
			cursors = append(cursors, &cursor{partition: p, todo: slices.Clone(todo),
				Reader: source.Reader{Remote: remote, Log: p.log, HistoryEnd: p.HistoryEnd, Buffer: &buffer}})
		}
	}
	// A file may end early, and it must not always be the same partitions that wait.
	rand.Shuffle(len(cursors), func(i, j int) { cursors[i], cursors[j] = cursors[j], cursors[i] })
	return cursors
}

// A filler reads partitions side by side into one file, so that the file and its row groups cover a short time.
type filler struct {
	output
	to      *convert.Converter
	cursors []*cursor
	history bool
	limits  *work.Limits
	core    core
	reads   []read // in the order of the file
}

type read struct {
	*source.Read
	offsets table.Range
}

// fill completes the output. It converts at least one read, however long that takes.
func (w *filler) fill(ctx context.Context, maxTime time.Duration) (err error) {
	reading, stop := context.WithCancel(ctx)
	turn, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	defer func() {
		w.core.release()
		stop()
		for _, r := range w.reads {
			_, _ = r.Wait()
		}
	}()

	for more := true; more; more = len(w.reads)+len(w.cursors) > 0 && turn.Err() == nil && !w.isFull() {
		w.startReads(reading)
		r := w.reads[0]
		w.reads = slices.Delete(w.reads, 0, 1)
		bytes, err := w.add(ctx, r)
		if err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", r.offsets.Partition, r.offsets.Start, err)
		}
		if w.history {
			w.core.release()
			_ = w.limits.Pace(turn, bytes) // its error ends the loop
		}
	}
	w.ranges = table.Subtract(w.ranges, w.gaps)
	w.core.hold(ctx)
	w.Result, err = w.to.Finish(ctx)
	return cmp.Or(err, ctx.Err())
}

// isFull leaves disk space for a copy of the file, which a change of schema needs.
func (w *filler) isFull() bool {
	size := w.to.Size()
	return size >= minFileBytes && size >= min(maxFileBytes, w.limits.Free()/2)
}

// startReads stops after a local read, since those share a buffer.
func (w *filler) startReads(ctx context.Context) {
	for n := len(w.reads); n < readAhead && len(w.cursors) > 0 && (n == 0 || !w.reads[n-1].Local); n++ {
		c := w.cursors[0] // in turns: no partition's new records wait for those of a busier one
		if w.history {
			c = slices.MinFunc(w.cursors, func(a, b *cursor) int { return cmp.Compare(a.progress(), b.progress()) })
		}
		r := read{offsets: c.todo[0]}
		if !c.IsLocal(r.offsets.Start) {
			w.core.release()
		}
		r.Read = c.Start(ctx, r.offsets.Start, r.offsets.End)
		if c.todo[0].Start = r.End; r.End == r.offsets.End {
			c.todo = c.todo[1:]
		}
		r.offsets.End = r.End
		w.reads = append(w.reads, r)
		if w.cursors = slices.DeleteFunc(w.cursors, func(o *cursor) bool { return o == c }); len(c.todo) > 0 {
			w.cursors = append(w.cursors, c)
		}
	}
}

// add converts one read, and returns about how many uncompressed bytes it had.
func (w *filler) add(ctx context.Context, r read) (bytes int64, err error) {
	if !r.Local {
		w.core.release()
	}
	batches, err := r.Wait()
	if errors.Is(err, source.ErrGap) {
		w.gaps = append(w.gaps, r.offsets)
		return 0, nil
	}
	w.ranges = append(w.ranges, r.offsets)
	before := w.to.ValueBytes()
	for i := 0; i < len(batches) && err == nil; i++ {
		w.core.hold(ctx)
		bytes += batches[i].Size()
		if err = w.to.Add(ctx, r.offsets, batches[i]); err != nil {
			err = w.skipUndecodable(r.offsets, batches[i], err)
		}
	}
	return max(bytes, w.to.ValueBytes()-before), err
}

// skipUndecodable makes a gap of what has no rows yet of b, if failure is the fault of b. Else it returns failure.
// A row with the bytes would keep keys that no erasure can find.
func (w *filler) skipUndecodable(bounds table.Range, b record.Batch, failure error) error {
	gap := table.Range{Partition: bounds.Partition, Start: b.BaseOffset(), End: b.LastOffset() + 1}
	err := b.Walk(0, func(r *record.Record) error {
		gap.Start = max(gap.Start, r.Offset(b)+1)
		return nil
	})
	if err == nil || err.Error() != failure.Error() {
		return failure
	}
	w.gaps = append(w.gaps, table.Intersect([]table.Range{gap}, []table.Range{bounds})...)
	return nil
}
