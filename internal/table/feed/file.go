package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"

	"varve/internal/config/feature"
	schemaregistry "varve/internal/registry"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/validation"
	"varve/internal/table"
	"varve/internal/table/convert"
	"varve/internal/table/iceberg"
	"varve/internal/table/work"
	"varve/metadata"
)

const (
	maxFileBytes = 128 << 20
	minFileBytes = 1 << 20 // the free space without which no file is begun
	minMemory    = 4 << 20
	readMemory   = readAhead * 8 << 20 // chunks, compressed and not
	expansion    = 16                  // estimated bytes of memory per byte of batches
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

// convert writes one file of normalized ranges, whose batches have about that many bytes, and stages it. complete is
// false if the file was full, or maxTime was over, before their end.
func (f *Feed) convert(ctx context.Context, l *lane, v *view, ranges []table.Range, bytes int64,
	maxTime time.Duration) (complete bool, err error) {
	if len(ranges) == 0 {
		return true, nil
	}
	out, err := f.write(ctx, l, v, ranges, bytes, maxTime)
	if err != nil {
		return false, err
	}
	defer out.File.Close()
	if len(out.ranges) > 0 {
		if err := f.stage(ctx, l, v, out.Result, out.ranges); err != nil {
			return false, err
		}
	}
	v.claimed = table.Normalize(v.claimed, out.ranges)
	v.gaps(out.gaps...)
	return table.Count(out.ranges)+table.Count(out.gaps) == table.Count(ranges), nil
}

// An output is a temporary file, its offsets, and those that could not be read.
type output struct {
	convert.Result
	ranges, gaps []table.Range
}

// write is the part of convert that takes memory and a core. Other tables get those during the upload.
func (f *Feed) write(ctx context.Context, l *lane, v *view, ranges []table.Range, bytes int64,
	maxTime time.Duration) (output, error) {
	held := min(minMemory+bytes*expansion, readMemory+convert.MaxMemory)
	if err := l.memory.Acquire(ctx, held); err != nil {
		return output{}, err
	}
	defer l.memory.Release(held)

	c := f.converter(v.settings, v.table)
	w := filler{to: c, cursors: f.cursors(v, ranges), history: l == &f.history, limits: f.cfg.Limits,
		core: core{busy: f.cores}}
	err := w.fill(ctx, maxTime)
	if err != nil {
		c.Close()
	}
	return w.output, err
}

// Converter returns one for records of t that are not read from the log. table.ErrFenced: its topic has no table.
func (f *Feed) Converter(t table.Table) (*convert.Converter, error) {
	for _, topic := range f.cfg.Topics() {
		if topic.ID == t.Topic {
			return f.converter(topic, t), nil
		}
	}
	return nil, table.ErrFenced
}

func (f *Feed) converter(topic work.Topic, t table.Table) *convert.Converter {
	origin := mirrored.TopicOf(topic.Topic)
	return convert.New(convert.Config{Topic: topic.Name, Origin: origin, Schema: t.Schema,
		Context:  cmp.Or(origin.Context, topic.Config.Schemas.Context),
		Decoding: t.Decoding, Latest: t.Latest, Legacy: t.Legacy,
		Split: f.cfg.Image().CheckLevel(feature.TableRebuilds) != nil, Registry: registry{f.cfg.Registry},
		DecodeKeys: f.cfg.Image().CheckLevel(feature.DecodedKeys) == nil,
		Readable:   schemaregistry.ReadableByUsersOf(f.cfg.ACLs, topic.Name), Evolve: f.evolver(t),
		Logger:      f.cfg.Logger.With("topic", t.Label(topic.Name)),
		AwaitImport: func(ctx context.Context) error { return f.awaitImport(ctx, t.Topic) },
		TempFile:    func() (*os.File, error) { return f.cfg.Limits.TempFile(minFileBytes) }})
}

// stage uploads the file, unless it has no rows, and claims its ranges.
func (f *Feed) stage(ctx context.Context, l *lane, v *view, result convert.Result, ranges []table.Range) error {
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
		BadRows: result.BadRows, RestRows: result.RestRows, MinTime: result.MinTime, MaxTime: result.MaxTime}
	if err := f.cfg.Store.Stage(ctx, t, conversion); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = f.cfg.Store.Abandon(ctx, key) // else the intent lapses, for which an erasure has to wait
		return err
	}
	f.metrics.rows.WithLabelValues(l.name).Add(float64(result.Rows))
	f.metrics.bytes.WithLabelValues(l.name).Add(float64(result.ValueBytes))
	f.metrics.badRows.Add(float64(result.BadRows))
	f.metrics.restRows.Add(float64(result.RestRows))
	return nil
}

type schemaChange = func(iceberg.Schema) (iceberg.Schema, error)

func (f *Feed) awaitImport(ctx context.Context, topic metadata.TopicID) error {
	if f.cfg.AwaitImport != nil {
		if err := f.cfg.AwaitImport(ctx, topic); err != nil {
			return fmt.Errorf("%w: %w", errRegistry, err)
		}
	}
	return nil
}

// evolver returns convert.Config.Evolve for t.
func (f *Feed) evolver(t table.Table) func(context.Context, schemaChange) (iceberg.Schema, error) {
	return func(ctx context.Context, change schemaChange) (iceberg.Schema, error) {
		for {
			stored, err := f.cfg.Store.Get(ctx, t)
			if err != nil || stored.Fence != t.Fence {
				return iceberg.Schema{}, cmp.Or(err, table.ErrFenced)
			}
			next, err := change(stored.Schema)
			if err == nil && next.ID != stored.Schema.ID {
				err = f.cfg.Store.Evolve(ctx, stored, next)
			}
			if err == nil && !next.HasAll(maps.Keys(stored.Schema.IDs())) {
				return next, table.ErrFenced // by this very change
			} else if !errors.Is(err, table.ErrConflict) {
				return next, err
			}
		}
	}
}
