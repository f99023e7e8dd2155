// Package convert turns a topic's record batches into a data file of its table.
package convert

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"

	"varve/commitlog/record"
	"varve/internal/registry/catalog"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/recordkey"
	"varve/internal/registry/serde"
	"varve/internal/registry/validation"
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/jsonrow"
)

const (
	maxPendingBytes = 4 << 20
	rowOverhead     = 160 // bytes of a pending row besides its record's

	// MaxMemory estimates the bytes that a Converter holds, besides a few copies of its largest record and schema.
	MaxMemory = datafile.MaxMemory + 3*maxPendingBytes + maxCachedBytes + recordkey.MaxMemory
)

// Config of a Converter.
type Config struct {
	Topic   string
	Context string // of the topic's schemas, with its dot; may be empty
	Origin  mirrored.Topic
	Schema  iceberg.Schema
	table.Decoding
	Latest, Legacy bool // see table.Table
	Split          bool // use columns.MergeSplit
	DecodeKeys     bool // fill table.KeyColumn
	// TempFile returns an empty file that vanishes when it is closed.
	TempFile func() (*os.File, error)
	Logger   *slog.Logger // gets the widenings of columns; may be nil

	Registry validation.Registry
	// Readable reports whether all users of the topic may read another topic's subject. Columns disclose a schema, and
	// a producer can name any id. It is nil in a cluster without ACLs.
	Readable func(subject string) bool
	// AwaitImport is called before an unknown id makes a bad row, or leaves a key undecoded: once for each.
	// It may be nil.
	AwaitImport func(context.Context) error

	// Evolve applies change to the table's stored schema atomically, and returns the result of its last call. If that
	// has the same ID, there is nothing to store.
	Evolve func(ctx context.Context, change func(iceberg.Schema) (iceberg.Schema, error)) (iceberg.Schema, error)
}

// A Result is a finished data file.
type Result struct {
	datafile.Summary
	File       *os.File // nil without rows; valid until Close
	Schema     iceberg.Schema
	ValueBytes int64 // of the records, uncompressed
}

// A Converter writes one file, and belongs to one goroutine. What a key or value holds causes no error. After an
// error, the caller closes it and may retry with another.
//
// From a record that needs a schema or a column, records are kept pending and then prepared together. So they share
// one query of the registry and one change of the writer, and are the sample for inference.
type Converter struct {
	cfg        Config // with the current Schema
	out        output
	valueBytes int64

	pending      []row
	pendingBytes int
	flushing     bool
	caughtUp     bool // with the registry, since the last pending record arrived

	// A widening is caused by the record that is being classified, or by one of the sample.
	current jsonrow.Origin
	causes  map[int]jsonrow.Origin

	keys        *recordkey.Decoder
	shownKeys   map[catalog.SchemaKey]bool // whether the table may disclose a schema
	hasKeyField bool                       // the schema is known to have table.KeyColumn
	awaitedKeys bool                       // AwaitImport was called for a key

	schemas        map[serde.ID]*registered
	embedded       map[string]*decoder   // by Connect's schema
	declared       *serde.DeclaredSchema // nil: not looked up
	unwrapper      jsonrow.Unwrapper
	cachedBytes    int64
	text, inferred *decoder
	inference      jsonrow.Inference
	message        []int  // scratch
	messageKey     []byte // scratch
}

// errPending says that a record cannot be written before a flush.
var errPending = errors.New("the record needs a schema or a column")

// New returns a Converter, which must be closed.
func New(cfg Config) *Converter {
	return &Converter{cfg: cfg, out: output{create: cfg.TempFile}, schemas: map[serde.ID]*registered{},
		embedded: map[string]*decoder{}, keys: recordkey.NewDecoder(cfg.Registry, cfg.keyTopic()),
		shownKeys: map[catalog.SchemaKey]bool{}}
}

// Add makes a row of each record of a committed data batch that lies within bounds. It does not keep the batch.
func (c *Converter) Add(ctx context.Context, bounds table.Range, batch record.Batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return batch.Walk(0, func(rec *record.Record) error {
		r := row{*rec, bounds.Partition, rec.Offset(batch), rec.Timestamp(batch)}
		if r.offset < bounds.Start || r.offset >= bounds.End {
			return nil
		}
		c.valueBytes += int64(len(r.Value))
		if len(c.pending) == 0 {
			if err := c.write(ctx, &r); !errors.Is(err, errPending) {
				return err
			}
		}
		c.pendingBytes += rowOverhead + r.size()
		if c.pendingBytes >= maxPendingBytes {
			c.pending = append(c.pending, r)
			return c.flush(ctx)
		}
		r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), bytes.Clone(r.Headers)
		c.pending = append(c.pending, r)
		return nil
	})
}

func (c *Converter) flush(ctx context.Context) error {
	rows := c.pending
	c.pending, c.pendingBytes, c.flushing, c.caughtUp = nil, 0, true, false
	defer func() { c.flushing = false }()

	sample := jsonrow.Sample{Split: c.cfg.Split}
	for i := range rows {
		if _, err := c.decodeKey(ctx, &rows[i]); err != nil {
			return err
		}
		v, err := c.classify(ctx, &rows[i])
		if err != nil {
			return err
		}
		if v.decoder != nil && v.decoder == c.inferred {
			sample.Add(v.payload, c.current)
		}
	}
	if err := c.infer(ctx, &sample); err != nil {
		return err
	}
	if c.out.writer != nil && c.out.schemaID != c.cfg.Schema.ID { // plans would keep the old writer's buffers alive
		clear(c.schemas)
		clear(c.embedded)
		c.cachedBytes, c.text, c.inferred, c.inference = 0, nil, nil, jsonrow.Inference{}
	}
	for i := range rows {
		if err := c.write(ctx, &rows[i]); err != nil {
			return err
		}
	}
	return nil
}

// Size returns the bytes written so far, without the rows that are still in memory.
func (c *Converter) Size() int64 { return c.out.size() }

// ValueBytes returns the uncompressed size of the values so far.
func (c *Converter) ValueBytes() int64 { return c.valueBytes }

// Finish completes the file. Only Close may follow.
func (c *Converter) Finish(ctx context.Context) (Result, error) {
	if err := c.flush(ctx); err != nil {
		return Result{}, err
	}
	if err := c.out.finish(ctx, c.cfg.Schema); err != nil {
		return Result{}, err
	}
	return Result{c.out.summary, c.out.file, c.cfg.Schema, c.valueBytes}, nil
}

// Close removes the file.
func (c *Converter) Close() { _ = c.out.file.Close() } // of nil, too
