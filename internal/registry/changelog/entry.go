package changelog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"strings"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/internal/registry/schema"
)

type position = logstore.Position

// An entry is the changes of one request, or the start of an epoch. docs/internals/format/registry-entry.md has its
// encoding.
type entry struct {
	position
	base    position         // the entry before the first one of this epoch
	floors  map[string]int32 // by context or anyContext: new ids are higher. Only a replay reads them
	changes []catalog.Change
}

const magic = "VSR1"

// The kinds of items. Schemas and versions are not JSON, whose parsing would dominate a broker's start.
const (
	itemJSON = iota
	itemSchema
	itemVersion
	itemFloor
)

var (
	errDamaged = errors.New("damaged")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func (e entry) encode() (logstore.Row, error) {
	b := appendInts([]byte(magic), e.Epoch, e.Seq, e.base.Epoch, e.base.Seq)
	for _, name := range slices.Sorted(maps.Keys(e.floors)) {
		b = appendStrings(appendInts(b, itemFloor, e.floors[name]), name)
	}
	for _, c := range e.changes {
		var err error
		switch v := c.Version; {
		case c.Schema != nil:
			b, err = appendSchema(b, *c.Schema)
		case v != nil && *v == catalog.Version{Subject: v.Subject, Version: v.Version, ID: v.ID}:
			b = appendStrings(appendInts(b, itemVersion, v.Version, v.ID), v.Subject)
		default:
			b, err = appendJSON(binary.AppendVarint(b, itemJSON), c)
		}
		if err != nil {
			return logstore.Row{}, err
		}
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return logstore.Row{Position: e.position, Data: string(b)}, nil
}

// appendSchema writes the rare fields as JSON, and then those that most schemas have.
func appendSchema(b []byte, s catalog.Schema) (_ []byte, err error) {
	rare := s
	rare.ID, rare.Imported, rare.Context, rare.GUID = 0, false, "", ""
	rare.Normalized, rare.Inlined, rare.Type, rare.Text = "", "", "", ""
	if len(s.References)+len(s.Targets) == 0 {
		rare.References, rare.Targets = nil, nil
	}
	b = binary.AppendVarint(b, itemSchema)
	if reflect.ValueOf(rare).IsZero() {
		b = appendStrings(b, "")
	} else {
		b, err = appendJSON(b, rare)
	}

	var imported int32
	if s.Imported {
		imported = 1
	}
	b = appendInts(b, s.ID, imported)
	return appendStrings(b, s.Context, s.GUID, s.Normalized, s.Inlined, string(s.Type), s.Text), err
}

func appendJSON(b []byte, value any) ([]byte, error) {
	text, err := json.Marshal(value)
	return appendStrings(b, string(text)), err
}

func appendInts[T int32 | int64](b []byte, values ...T) []byte {
	for _, v := range values {
		b = binary.AppendVarint(b, int64(v))
	}
	return b
}

func appendStrings(b []byte, values ...string) []byte {
	for _, v := range values {
		b = append(binary.AppendVarint(b, int64(len(v))), v...)
	}
	return b
}

// A decoder reads entries, whose strings share the bytes of their rows. The zero value is ready for use.
type decoder struct {
	scratch []byte
	rest    string
	bad     bool
}

// decode fails with errDamaged unless the row is intact, and at the position for which it was written.
func (d *decoder) decode(row logstore.Row) (e entry, err error) {
	d.scratch = append(d.scratch[:0], row.Data...)
	end := len(row.Data) - crc32.Size
	if end < len(magic) || crc32.Checksum(d.scratch[:end], castagnoli) != binary.BigEndian.Uint32(d.scratch[end:]) {
		return e, fmt.Errorf("%s is %w: wrong checksum", keyOf(row.Position), errDamaged)
	}
	if !strings.HasPrefix(row.Data, magic) {
		return e, fmt.Errorf("%s has an unknown format: use a later version of Varve", keyOf(row.Position))
	}

	d.rest, d.bad = row.Data[len(magic):end], false
	e.Epoch, e.Seq, e.base.Epoch, e.base.Seq = d.int64(), d.int64(), d.int64(), d.int64()
	for d.rest != "" && !d.bad {
		d.item(&e)
	}
	if d.bad || e.position != row.Position {
		return entry{}, fmt.Errorf("%s is %w: wrong content", keyOf(row.Position), errDamaged)
	}
	return e, nil
}

func (d *decoder) item(e *entry) {
	switch d.int64() {
	case itemJSON:
		var c catalog.Change
		d.json(&c)
		e.changes = append(e.changes, c)
	case itemSchema:
		s := &catalog.Schema{}
		d.json(s)
		s.ID, s.Imported, s.Context, s.GUID = d.int32(), d.int32() == 1, d.string(), d.string()
		s.Normalized, s.Inlined, s.Type, s.Text = d.string(), d.string(), schema.Type(d.string()), d.string()
		e.changes = append(slices.Grow(e.changes, 2), catalog.Change{Schema: s}) // its version follows
	case itemVersion:
		v := &catalog.Version{Version: d.int32(), ID: d.int32(), Subject: d.string()}
		e.changes = append(e.changes, catalog.Change{Version: v})
	case itemFloor:
		if e.floors == nil {
			e.floors = map[string]int32{}
		}
		floor := d.int32()
		e.floors[d.string()] = floor
	default:
		d.bad = true
	}
}

func (d *decoder) int64() int64 {
	v, n := binary.Varint([]byte(d.rest[:min(len(d.rest), binary.MaxVarintLen64)]))
	if n <= 0 {
		d.bad = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) int32() int32 { return int32(d.int64()) }

func (d *decoder) string() (s string) {
	n := d.int64()
	if n < 0 || n > int64(len(d.rest)) {
		d.bad = true
		return ""
	}
	s, d.rest = d.rest[:n], d.rest[n:]
	return s
}

func (d *decoder) json(into any) {
	if text := d.string(); text != "" && json.Unmarshal([]byte(text), into) != nil {
		d.bad = true
	}
}
