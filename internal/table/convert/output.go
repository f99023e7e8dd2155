package convert

import (
	"context"
	"io"
	"os"

	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// An output is a temporary file with a sequence of Parquet files, its parts: one for each schema.
type output struct {
	create    func() (*os.File, error)
	file      *os.File
	parts     []datafile.Source // that have ended
	partBytes int64
	summary   datafile.Summary // of the last of them

	writer   *datafile.Writer // of the open part
	schemaID int
	expanded bool                                         // from some part on, variants have columns
	base     [table.FieldHeaderValue + 1]*datafile.Column // by field id
	key      *datafile.Column                             // table.KeyColumn, or nil
}

// open makes sure that writer has the schema, and its variants if they were ever needed.
func (o *output) open(schema iceberg.Schema, variants bool) (err error) {
	switch {
	case o.file == nil:
		o.file, err = o.create()
	case o.schemaID == schema.ID && (o.expanded || !variants):
		return nil
	default:
		err = o.endPart()
	}
	if err != nil {
		return err
	}
	if o.expanded = o.expanded || variants; o.expanded {
		schema = schema.Expanded()
	}
	o.writer, o.schemaID = datafile.NewWriter(o.file, schema), schema.ID
	for id := range o.base {
		o.base[id] = o.writer.Column(id)
	}
	o.key = o.writer.Column(table.KeyField(schema))
	return nil
}

func (o *output) endPart() error {
	if err := o.writer.Close(); err != nil {
		return err
	}
	part := io.NewSectionReader(o.file, o.partBytes, o.writer.Size())
	open := func() (io.ReaderAt, error) { return part, nil }
	o.parts = append(o.parts, datafile.Source{Size: part.Size(), Open: open})
	o.partBytes, o.summary = o.size(), o.writer.Summary()
	o.writer, o.key = nil, nil
	clear(o.base[:])
	return nil
}

func (o *output) size() int64 {
	if o.writer == nil {
		return o.partBytes
	}
	return o.partBytes + o.writer.Size()
}

// finish joins the parts, casts variants, and rewinds the file.
func (o *output) finish(ctx context.Context, schema iceberg.Schema) error {
	if o.file == nil {
		return nil
	}
	err := o.endPart()
	if err == nil && (len(o.parts) > 1 || o.expanded) {
		defer o.file.Close()
		if o.file, err = o.create(); err == nil {
			o.summary, err = datafile.Rewrite(ctx, o.file, schema, o.parts, nil)
		}
	}
	if err == nil {
		_, err = o.file.Seek(0, io.SeekStart)
	}
	return err
}
