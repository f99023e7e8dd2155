package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/registry/serde"
)

// An importFile is the source of varve topic copy --from-file.
type importFile struct {
	path  string // -: stdin
	stdin io.Reader
}

func (f importFile) run(ctx context.Context, o topiccopy.Options) ([]topiccopy.Partition, error) {
	name, in := "standard input", f.stdin
	if f.path != "-" {
		file, err := os.Open(f.path)
		if err != nil {
			return nil, fmt.Errorf("--from-file: %w", err)
		}
		defer func() { _ = file.Close() }() // it is only read
		name, in = f.path, file
	}

	scratch, err := newScratchFile()
	if err != nil {
		return nil, fmt.Errorf("the temporary copy of the file: %w: set TMPDIR to another directory", err)
	}
	defer func() { _ = scratch.Close() }() // its content is dropped
	o.File = topiccopy.NewSpool(scratch)

	// A person may end the command while it waits for a pipe.
	loaded := make(chan error, 1)
	go func() { loaded <- (&importer{in: newJSONRecords(in), spool: o.File, note: o.Note}).load() }()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err = <-loaded:
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was imported: %s, %w", name, err)
	}
	return topiccopy.Run(ctx, o)
}

// newScratchFile returns a file without a name, so that a process that is killed leaves nothing.
func newScratchFile() (*os.File, error) {
	file, err := os.CreateTemp("", "varve-import-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// An importer checks the records of a file, and adds them to a spool.
type importer struct {
	in    *jsonRecords
	spool *topiccopy.Spool
	note  func(string)

	topic      string // that the records name
	hasSeconds bool
}

func (m *importer) load() error {
	m.in.topic = "target" // a record need not name one
	m.in.needsPartition = true
	m.in.schemas.key.field, m.in.schemas.value.field = serde.Key, serde.Value

	for {
		fields, err := m.in.next()
		if errors.Is(err, io.EOF) {
			m.spool.Layout = m.in.frames.layout
			return nil
		}
		if err != nil {
			return err
		}

		record, err := m.recordOf(fields)
		if err != nil {
			return fmt.Errorf("%s: %w", m.in.place(), err)
		}
		if err := m.spool.Add(record, m.in.line); err != nil {
			return err
		}
	}
}

func (m *importer) recordOf(fields importedRecord) (*kgo.Record, error) {
	m.topic = cmp.Or(m.topic, fields.Topic)
	partitions := cmp.Or(m.in.frames.layout.Partitions, topiccopy.MaxPartitions)
	switch {
	case fields.Partition == nil || fields.Timestamp == nil: // a repeated import could not recognize it
		return nil, errors.New("it lacks its partition or timestamp: write such records with varve topic produce")
	case fields.KeyDecoded != nil && isNull(fields.Key) && fields.KeyBytes == nil,
		fields.ValueDecoded != nil && isNull(fields.Value) && fields.Bytes == nil:
		return nil, errors.New("it has only a decoded key or value: encode that with varve topic produce --schema-id")
	case *fields.Partition < 0 || *fields.Partition >= partitions:
		return nil, fmt.Errorf("partition %d: want 0 to %d", *fields.Partition, partitions-1)
	case fields.Topic != "" && fields.Topic != m.topic:
		return nil, fmt.Errorf("it is of topic %q, and those before of %q: import one topic at a time", fields.Topic,
			m.topic)
	}

	if isInSeconds(time.UnixMilli(*fields.Timestamp)) && !m.hasSeconds {
		m.hasSeconds = true
		m.note(fmt.Sprintf("line %d: timestamp %d is in 1970, and may be in seconds. It is kept as it is", m.in.line,
			*fields.Timestamp))
	}
	return m.in.recordOf(fields)
}
