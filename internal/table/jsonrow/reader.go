// Package jsonrow turns JSON into columns, by a JSON Schema or by inference. A top-level member that its columns do
// not hold exactly is also kept as text, in columns.Rest.
package jsonrow

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"strings"

	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// maxCells bounds the values of a row's lists and maps, nulls included: each "{}" takes one for every column.
const maxCells = 4 << 20

var allowDuplicates = jsontext.AllowDuplicateNames(true)

// A scanner reads one payload. After an error it returns nothing.
type scanner struct {
	decoder jsontext.Decoder
	buffer  bytes.Buffer
	payload []byte
	escapes bool // the payload has a backslash
	scratch []byte
	err     error
}

// trim removes a byte order mark and whitespace.
func trim(payload []byte) []byte {
	if n := len(payload); n > 0 && payload[0] == '{' && payload[n-1] == '}' {
		return payload
	}
	return bytes.Trim(bytes.TrimPrefix(payload, []byte("\ufeff")), " \t\r\n")
}

// IsObject reports whether a payload begins like a JSON object.
func IsObject(payload []byte) bool {
	rest, ok := bytes.CutPrefix(trim(payload), []byte("{"))
	kind := jsontext.Value(rest).Kind()
	return ok && (kind == '"' || kind == '}')
}

func (s *scanner) reset(payload []byte) {
	s.payload, s.err = trim(payload), nil
	s.escapes = bytes.IndexByte(payload, '\\') >= 0
	s.buffer = *bytes.NewBuffer(s.payload)
	s.decoder.Reset(&s.buffer, allowDuplicates)
}

func (s *scanner) value() (raw []byte) {
	if s.err == nil {
		raw, s.err = s.decoder.ReadValue()
	}
	return raw
}

func (s *scanner) delimiter() {
	if s.err == nil {
		_, s.err = s.decoder.ReadToken()
	}
}

// peek returns the first byte of the next token. The read that follows checks the separators.
func (s *scanner) peek() byte {
	for _, c := range s.payload[s.decoder.InputOffset():] {
		if c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return 0
}

// more reports whether an object or array goes on, and else reads its end.
func (s *scanner) more(end byte) bool {
	if s.peek() == end {
		s.delimiter()
		return false
	}
	return s.err == nil
}

// unquote returns the text of a string, which is valid until the next call.
func (s *scanner) unquote(raw []byte) []byte {
	if len(raw) >= 2 && (!s.escapes || bytes.IndexByte(raw, '\\') < 0) {
		return raw[1 : len(raw)-1]
	}
	s.scratch, _ = jsontext.AppendUnquote(s.scratch[:0], raw) // the decoder has checked it
	return s.scratch
}

// A node is a column, with how JSON gets into it.
type node struct {
	column *datafile.Column
	kind   iceberg.Kind
	encoding
	isJSON, declared bool
	cells            int // nodes below

	name    string
	sibling *node // has the same name and another type
	next    *node // the member that followed the last time
	seenIn  int   // the last object that had this member

	members map[string]*node
	first   *node // the member that came first the last time
	element *node // of a list, or the value of a map
}

func (n *node) takesText() bool {
	return (n.kind == iceberg.String || n.kind == iceberg.Binary) && !n.base64 && !n.variableScale
}

func (n *node) add(child *node) {
	n.cells += 1 + child.cells
	if n.kind != iceberg.Struct {
		n.element = child
		return
	}
	if n.members == nil {
		n.members = map[string]*node{}
	}
	last := n.members[child.name]
	if last == nil {
		n.members[child.name] = child
		return
	}
	for last.sibling != nil {
		last = last.sibling
	}
	last.sibling = child
}

// A reader sets the columns of one row after another.
type reader struct {
	scanner
	root       *node
	restOf     *node            // the struct whose members restColumn keeps: root, or one of its members
	restColumn *datafile.Column // nil unless root is a struct
	rest       []byte

	objects, cells int
	inexact        bool // the current top-level member is not all in its columns
	duplicate      bool // a later member has replaced one of the same name
	wantsColumns   bool
}

func (r *reader) read(payload []byte) error {
	r.reset(payload)
	r.rest, r.cells, r.inexact, r.duplicate, r.wantsColumns = r.rest[:0], 0, false, false, false
	if r.root.kind == iceberg.Struct && r.peek() == '{' {
		r.object(r.root)
	} else {
		r.into(r.root)
	}
	switch {
	case r.err != nil:
		return fmt.Errorf("invalid JSON: %s", strings.TrimPrefix(r.err.Error(), "jsontext: "))
	case int(r.decoder.InputOffset()) < len(r.payload):
		return fmt.Errorf("invalid JSON: more follows the value, after offset %d", r.decoder.InputOffset())
	case r.cells > maxCells:
		return fmt.Errorf("the lists and maps have more than %d values", maxCells)
	case r.inexact || r.duplicate && r.restColumn == nil:
		return fmt.Errorf("the JSON does not fit its schema's type, %s", r.root.kind)
	case r.duplicate:
		r.restColumn.SetBytes(r.payload)
	case len(r.rest) > 0:
		r.rest = append(r.rest, '}')
		r.rest[0] = '{'
		r.restColumn.SetBytes(r.rest)
	}
	return nil
}

// release keeps an idle reader, of which there is one for each schema, from holding a record's memory.
func (r *reader) release() {
	if len(r.payload) > 2<<10 {
		r.scanner, r.rest = scanner{}, nil
	}
	r.reset(nil)
}

// into reads a value into the first of n and its siblings that takes it. It returns a value that none takes.
func (r *reader) into(n *node) (misfit []byte) {
	if c := r.peek(); c == '{' || c == '[' {
		for n := n; n != nil; n = n.sibling {
			switch {
			case c == '{' && n.kind == iceberg.Struct:
				n.column.Begin()
				r.object(n)
				n.column.End()
				return nil
			case c == '[' && n.kind == iceberg.List,
				c == '{' && n.kind == iceberg.Map && n.column.Children[0].Field.Kind == iceberg.String:
				r.collection(n)
				return nil
			}
		}
	}
	raw := r.value()
	if len(raw) == 0 || raw[0] == 'n' {
		return nil
	}
	for n := n; n != nil; n = n.sibling {
		if r.scalar(n, raw) {
			return nil
		}
	}
	for n := n; n != nil; n = n.sibling {
		if n.takesText() {
			n.column.SetBytes(raw)
			return nil
		}
	}
	r.inexact, r.wantsColumns = true, r.wantsColumns || n != nil && !n.declared && string(raw) != `""`
	return raw
}

func (r *reader) object(n *node) {
	r.objects++
	object, expected := r.objects, &n.first
	for r.delimiter(); r.more('}'); {
		quoted := r.value()
		start := int(r.decoder.InputOffset()) - len(quoted)
		name, member := r.unquote(quoted), *expected
		if member == nil || member.name != string(name) {
			member = n.members[string(name)]
		}
		if member != nil {
			for m := member; member.seenIn == object && m != nil; m = m.sibling {
				m.column.SetNull()
				r.duplicate = true
			}
			*expected, member.seenIn = member, object
			expected = &member.next
		}

		// "{}" and "[]" tell no type.
		if raw := r.into(member); raw != nil && string(raw) != "{}" && string(raw) != "[]" {
			r.wantsColumns = r.wantsColumns || member == nil && len(n.members) < maxMembers
		}
		if n == r.restOf && r.inexact {
			r.rest = append(append(r.rest, ','), r.payload[start:r.decoder.InputOffset()]...)
		}
		if n == r.restOf || n == r.root {
			r.inexact = false
		}
	}
}

func (r *reader) collection(n *node) {
	end, keys := byte(']'), map[string]bool(nil)
	if n.kind == iceberg.Map {
		end, keys = '}', map[string]bool{}
	}
	n.column.Begin()
	for r.delimiter(); r.more(end); {
		if r.cells += n.cells; r.cells > maxCells {
			r.value()
			continue
		}
		if keys != nil {
			key := string(r.unquote(r.value()))
			r.duplicate = r.duplicate || keys[key]
			keys[key] = true
			n.column.Children[0].SetString(key)
		}
		r.into(n.element)
		n.column.Next()
	}
	n.column.End()
}
