package convert

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"varve/commitlog/record"
	"varve/internal/registry/serde"
	"varve/internal/table"
	"varve/internal/table/datafile"
)

const (
	maxTimestamp  = 253402300799999 // ms: the end of the year 9999, beyond which engines fail
	maxErrorRunes = 400

	// These keep a row within a data file's limit. An empty header takes twelve times its size.
	maxRecordBytes = 256 << 20
	maxHeaders     = 100_000
)

var (
	errSize    = errors.New("the record is over 256 MiB: read it with a consumer")
	errHeaders = errors.New("the record has over 100,000 headers: read them with a consumer")
)

type row struct {
	record.Record
	partition         int32
	offset, timestamp int64
}

func (r *row) size() int { return len(r.Key) + len(r.Value) + len(r.Headers) }

// A value says how a record's value is read. Without a decoder, its bytes are kept.
type value struct {
	decoder  *decoder
	payload  []byte
	hasID    bool
	deleted  bool // a tombstone, or an event that stands for one
	schemaID int32
	invalid  error // makes a bad row

	change     change
	incomplete error // is the error of a row that keeps its columns
}

// byFormat classifies a value by its framing.
func (c *Converter) byFormat(ctx context.Context, r *row) (v value, err error) {
	var frame serde.Frame
	header := r.LastHeader(serde.Value.Header())
	switch {
	case r.size() > maxRecordBytes:
		v.invalid = errSize
	case r.HeaderCount > maxHeaders:
		v.invalid = errHeaders
	case r.Value == nil:
	case frame.Parse(r.Value, header):
		switch v, err = c.framed(ctx, &frame); {
		case !errors.Is(v.invalid, errUnknown) || header != nil:
		case c.cfg.Subject != "": // Avro can begin like an id
			return c.plain(ctx, r.Value)
		case c.seemsPlain(frame.ID, r.Value):
			return value{}, nil
		}
	case header != nil:
		v.invalid = fmt.Errorf("the header %s holds no schema id", serde.Value.Header())
	default:
		return c.plain(ctx, r.Value)
	}
	v.deleted = r.Value == nil
	return v, err
}

func isText(b []byte) bool { return bytes.IndexByte(b, 0) < 0 && utf8.Valid(b) }

func (c *Converter) write(ctx context.Context, r *row) error {
	key, err := c.decodeKey(ctx, r)
	if err != nil {
		return err
	}
	v, err := c.classify(ctx, r)
	if err != nil {
		return err
	}
	if err := c.out.open(c.cfg.Schema, v.decoder.needsVariants(c.cfg.Schema)); err != nil {
		return err
	}
	w, base := c.out.writer, &c.out.base
	if v.decoder != nil {
		c.inference.Writer = w
		v.invalid = v.decoder.decode(w, v.payload)
		if v.invalid != nil {
			w.Rollback()
		} else if v.decoder == c.inferred && c.inference.WantsColumns() && !c.flushing {
			w.Rollback()
			return errPending
		}
	}
	if c.cfg.Latest {
		v.checkRow(w, r.Key != nil)
	}

	base[table.FieldPartition].SetInt(r.partition)
	base[table.FieldOffset].SetLong(r.offset)
	base[table.FieldTombstone].SetBool(v.deleted)
	if r.timestamp >= 0 && r.timestamp <= maxTimestamp {
		base[table.FieldTimestamp].SetLong(r.timestamp * 1000)
	}
	if v.hasID {
		base[table.FieldSchemaID].SetInt(v.schemaID)
	}
	if problem := cmp.Or(v.invalid, v.incomplete); problem != nil {
		base[table.FieldError].SetString(fmt.Sprintf("%.*s", maxErrorRunes, problem))
	}
	if r.Key != nil && len(r.Key) <= maxRecordBytes { // erasure finds the row by it
		base[table.FieldKey].SetBytes(r.Key)
	}
	if key != nil {
		c.out.key.SetBytes(key)
	}
	if r.size() > maxRecordBytes {
		return w.EndRow()
	}
	if r.HeaderCount <= maxHeaders {
		writeHeaders(base[table.FieldHeaders], r.Headers)
	}
	if !v.deleted && (v.invalid != nil || v.decoder == nil) {
		base[table.FieldRaw].SetBytes(r.Value)
	}
	return w.EndRow()
}

// writeHeaders takes headers that a walk has checked. record.ParseHeaders would allocate for each.
func writeHeaders(list *datafile.Column, encoded []byte) {
	list.Begin()
	for header := list.Children[0]; len(encoded) > 0; list.Next() {
		header.Begin()
		for _, part := range header.Children {
			size, n := binary.Varint(encoded)
			if encoded = encoded[n:]; size >= 0 {
				part.SetBytes(encoded[:size])
				encoded = encoded[size:]
			}
		}
		header.End()
	}
	list.End()
}
