package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	schemaregistry "varve/internal/registry"
	"varve/internal/registry/validation"
	"varve/internal/table"
	"varve/internal/table/convert"
	"varve/internal/table/iceberg"
	"varve/internal/table/source"
)

const (
	maxFileBytes = 128 << 20
	minFileBytes = 1 << 20 // the free space without which no file is begun
	minMemory    = 4 << 20
	readMemory   = 8 << 20 // a chunk, compressed and not
	expansion    = 16      // estimated bytes of memory per byte of batches
)

var (
	errUpload   = errors.New("writing to the bucket")
	errRegistry = errors.New("reading the schema registry")
)

// A registry marks its failures with errRegistry.
type registry struct{ validation.Registry }

func (r registry) CatchUp(ctx context.Context) error {
	if err := r.Registry.CatchUp(ctx); err != nil {
		return fmt.Errorf("%w: %w", errRegistry, err)
	}
	return nil
}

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

// convert writes one file of normalized ranges, whose batches have about that many bytes, and stages it. complete is
// false if the file was full, or maxTime was over, before their end.
func (f *Feed) convert(ctx context.Context, l *lane, v *view, ranges []table.Range, bytes int64,
	maxTime time.Duration) (complete bool, err error) {
	if len(ranges) == 0 {
		return true, nil
	}
	held := min(minMemory+bytes*expansion, readMemory+convert.MaxMemory)
	if err := l.memory.Acquire(ctx, held); err != nil {
		return false, err
	}
	defer l.memory.Release(held)

	schemas := v.settings.Config.Schemas
	c := convert.New(convert.Config{Topic: v.topic, Context: schemas.Context, Schema: v.table.Schema,
		Infer: v.table.Infer, Registry: registry{f.cfg.Registry},
		Readable: schemaregistry.ReadableByUsersOf(f.cfg.ACLs, v.topic), Evolve: f.evolver(v.table),
		TempFile: func() (*os.File, error) { return f.cfg.Limits.TempFile(minFileBytes) }})
	defer c.Close()

	done, gaps, err := f.fill(ctx, l, c, f.cursors(v, ranges), maxTime)
	if err == nil && len(done) > 0 {
		err = f.stage(ctx, l, v, c, done)
	}
	if err != nil {
		return false, err
	}
	v.claimed = table.Normalize(v.claimed, done)
	v.gaps(gaps...)
	return table.Count(done)+table.Count(gaps) == table.Count(ranges), nil
}

func (f *Feed) cursors(v *view, ranges []table.Range) (cursors []*cursor) {
	var buffer []byte
	for i := range v.partitions {
		p := &v.partitions[i]
		if todo := table.OfPartition(ranges, p.Partition); len(todo) > 0 {
			remote := f.cfg.Reader.Scanner(v.settings.Partitions[i].TopicPartition, p.leads)
			cursors = append(cursors, &cursor{partition: p, todo: slices.Clone(todo),
				Reader: source.Reader{Remote: remote, Log: p.log, HistoryEnd: p.HistoryEnd, Buffer: &buffer}})
		}
	}
	// A file may end early, and it must not always be the same partitions that wait.
	rand.Shuffle(len(cursors), func(i, j int) { cursors[i], cursors[j] = cursors[j], cursors[i] })
	return cursors
}

// fill reads the partitions side by side, so that a file and its row groups cover a short time.
func (f *Feed) fill(ctx context.Context, l *lane, c *convert.Converter, cursors []*cursor,
	maxTime time.Duration) (done, gaps []table.Range, err error) {
	turn, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	// Other files are written at the same time, and a change of schema copies one.
	maxBytes := max(min(maxFileBytes, f.cfg.Limits.Free()/(2*freshSlots)), minFileBytes)

	for step := 0; len(cursors) > 0 && turn.Err() == nil && c.Size() < maxBytes; step++ {
		at := cursors[step%len(cursors)] // no partition's new records wait for those of a busier one
		if l == &f.history {
			at = slices.MinFunc(cursors, func(a, b *cursor) int { return cmp.Compare(a.progress(), b.progress()) })
		}
		r, bytes, err := at.advance(ctx, c)
		switch {
		case errors.Is(err, source.ErrGap):
			gaps = append(gaps, r)
		case err != nil:
			return nil, nil, fmt.Errorf("partition %d, offset %d: %w", r.Partition, r.Start, err)
		default:
			done = append(done, r)
		}
		if l == &f.history {
			_ = f.cfg.Limits.Pace(turn, bytes) // its error ends the loop
		}
		cursors = slices.DeleteFunc(cursors, func(c *cursor) bool { return len(c.todo) == 0 })
	}
	return table.Normalize(done), gaps, ctx.Err()
}

// advance converts one read, and returns its offsets and about how many uncompressed bytes it had.
func (c *cursor) advance(ctx context.Context, to *convert.Converter) (r table.Range, bytes int64, err error) {
	r = c.todo[0]
	batches, next, err := c.Read(ctx, r.Start, r.End)
	if c.todo[0].Start = next; next == r.End {
		c.todo = c.todo[1:]
	}
	r.End = next
	before := to.ValueBytes()
	for i := 0; i < len(batches) && err == nil; i++ {
		bytes += batches[i].Size()
		err = to.Add(ctx, r, batches[i])
	}
	return r, max(bytes, to.ValueBytes()-before), err
}

// stage uploads the file, unless it has no rows, and claims its ranges.
func (f *Feed) stage(ctx context.Context, l *lane, v *view, c *convert.Converter, ranges []table.Range) error {
	result, err := c.Finish(ctx)
	if err != nil {
		return err
	}
	t, conversion := v.table, table.Conversion{}
	t.Schema = result.Schema
	for i, r := range ranges {
		if i == 0 || ranges[i-1].Partition != r.Partition {
			conversion.Positions = append(conversion.Positions, v.partitions[r.Partition].position())
		}
	}
	if result.File == nil {
		conversion.Empty = ranges
		return f.cfg.Store.Stage(ctx, t, conversion)
	}

	key, err := f.cfg.Upload(ctx, &t, result.File, result.Bytes)
	if err != nil {
		return fmt.Errorf("%w: %w", errUpload, err)
	}
	conversion.File = &table.File{Key: key, Ranges: ranges, Bytes: result.Bytes, Rows: result.Rows,
		BadRows: result.BadRows, MinTime: result.MinTime, MaxTime: result.MaxTime}
	if err := f.cfg.Store.Stage(ctx, t, conversion); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = f.cfg.Store.Abandon(ctx, key) // else the intent lapses, for which an erasure has to wait
		return err
	}
	f.metrics.rows.WithLabelValues(l.name).Add(float64(result.Rows))
	f.metrics.bytes.WithLabelValues(l.name).Add(float64(result.ValueBytes))
	f.metrics.badRows.Add(float64(result.BadRows))
	return nil
}

type schemaChange = func(iceberg.Schema) (iceberg.Schema, error)

// evolver returns convert.Config.Evolve for t.
func (f *Feed) evolver(t table.Table) func(context.Context, schemaChange) (iceberg.Schema, error) {
	return func(ctx context.Context, change schemaChange) (iceberg.Schema, error) {
		for {
			stored, err := f.cfg.Store.Get(ctx, t.Topic)
			if err != nil || stored.Fence != t.Fence {
				return iceberg.Schema{}, cmp.Or(err, table.ErrFenced)
			}
			next, err := change(stored.Schema)
			if err == nil && next.ID != stored.Schema.ID {
				err = f.cfg.Store.Evolve(ctx, stored, next)
			}
			if !errors.Is(err, table.ErrConflict) {
				return next, err
			}
		}
	}
}
