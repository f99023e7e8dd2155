package avro

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"varve/internal/registry/schema"
)

// Encode returns the payload for JSON. The value of a union may be plain or wrapped, as in {"string": "a"}. A missing
// field gets its default, and an unknown one is an error.
func (s *Schema) Encode(text []byte, _ []int) ([]byte, error) {
	value, err := readJSON(text, 2*(schema.MaxDepth+1), true) // each level may be wrapped
	if err != nil {
		return nil, err
	}
	e := newEncoder(text)
	if err := e.value(s.root, value, 0); err != nil {
		return nil, err
	}
	if s.root.kind == kindBytes { // see decoder.bare
		_, n := binary.Varint(e.out)
		return e.out[n:], nil
	}
	return e.out, nil
}

type encoder struct {
	out       []byte
	budget    int // steps left; unions and defaults multiply the work
	maxOut    int
	inDefault bool // the value is from the schema: no wrapped unions, and no forms of logical types
}

func newEncoder(input []byte) *encoder {
	// An empty payload is not nil, which would be a tombstone.
	return &encoder{out: []byte{}, budget: 1<<18 + 32*len(input), maxOut: maxOutput(input)}
}

func (e *encoder) long(number int) { e.out = binary.AppendVarint(e.out, int64(number)) }

func (e *encoder) text(text string) {
	e.long(len(text))
	e.out = append(e.out, text...)
}

func (n *node) isObject() bool { return n.kind == kindRecord || n.kind == kindMap }

// takes reports whether the JSON type of value suits n, which is not a union.
func (n *node) takes(value any) bool {
	switch value.(type) {
	case nil:
		return n.kind == kindNull
	case bool:
		return n.kind == kindBoolean
	case []any:
		return n.kind == kindArray
	case object:
		return n.isObject()
	case json.Number:
		return kindInt <= n.kind && n.kind <= kindDouble || n.logical.precision > 0
	}
	switch n.kind {
	case kindString, kindBytes, kindEnum, kindFixed:
		return true
	case kindFloat, kindDouble:
		_, ok := floatText(value)
		return ok
	}
	return n.logical.time != nil
}

func mismatch(n *node, value any) error { return fmt.Errorf("expected %s, got %s", n, describe(value)) }

func (e *encoder) value(n *node, value any, depth int) error {
	switch e.budget -= cost(n, value); {
	case e.budget < 0 || len(e.out) > e.maxOut:
		return errTooComplex
	case depth > schema.MaxDepth:
		return errTooDeep
	case n.kind == kindUnion:
		return e.union(n, value, depth)
	case !n.takes(value):
		return mismatch(n, value)
	}
	switch n.kind {
	case kindBoolean:
		if e.out = append(e.out, 0); value.(bool) {
			e.out[len(e.out)-1] = 1
		}
	case kindInt, kindLong:
		return e.integer(n, value)
	case kindFloat, kindDouble:
		return e.float(n, value)
	case kindString:
		e.text(value.(string))
	case kindBytes, kindFixed:
		return e.bytes(n, value)
	case kindEnum:
		i, ok := n.index[value.(string)]
		if !ok {
			return fmt.Errorf("expected one of %s, got %s", list(n.symbols), describe(value))
		}
		e.long(i)
	case kindRecord:
		return e.record(n, value.(object), depth)
	case kindArray, kindMap:
		return e.collection(n, value, depth)
	}
	return nil
}

func (e *encoder) integer(n *node, value any) (err error) {
	var number int64
	switch value := value.(type) {
	case string:
		number, err = n.logical.time.parse(value)
	case json.Number:
		if number, err = strconv.ParseInt(string(value), 10, n.bits()); err != nil {
			digits, _ := unscaled(string(value), 19, 0) // such as 1.0 or 1e3
			if number, err = strconv.ParseInt(digits, 10, n.bits()); err != nil {
				return fmt.Errorf("expected an integer of %d bits, got %s", n.bits(), describe(value))
			}
		}
	}
	e.out = binary.AppendVarint(e.out, number)
	return err
}

func (e *encoder) float(n *node, value any) error {
	text, _ := floatText(value)
	switch number, err := strconv.ParseFloat(text, n.bits()); {
	case err != nil:
		return fmt.Errorf("%s is out of range for a %s", describe(value), n)
	case n.kind == kindFloat:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(number)))
	case math.IsNaN(number): // Java's bits, which differ from Go's: equal keys must get equal bytes
		e.out = binary.LittleEndian.AppendUint64(e.out, 0x7ff8<<48)
	default:
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(number))
	}
	return nil
}

func (e *encoder) bytes(n *node, value any) (err error) {
	var data []byte
	switch text, isString := value.(string); {
	case !isString || n.logical.precision > 0 && !e.inDefault:
		data, err = decimalBytes(n, fmt.Sprint(value))
	case n.logical.uuid && utf8.RuneCountInString(text) != n.size:
		data, err = uuidBytes(text)
	default:
		for _, r := range text {
			if r > 0xff {
				return fmt.Errorf(`%q is not a byte: write bytes as the characters \u0000 to \u00FF`, r)
			}
			data = append(data, byte(r))
		}
	}
	switch {
	case err != nil:
		return err
	case n.kind == kindBytes:
		e.long(len(data))
	case len(data) != n.size:
		return fmt.Errorf("expected %d bytes, got %d", n.size, len(data))
	}
	e.out = append(e.out, data...)
	return nil
}

func (e *encoder) collection(n *node, value any, depth int) error {
	items, _ := value.([]any)
	members, _ := value.(object)
	if count := len(items) + len(members); count > 0 {
		e.long(count)
	}
	for i, item := range items {
		if err := e.value(n.element, item, depth+1); err != nil {
			return inItem(i, err)
		}
	}
	for _, m := range members {
		e.text(m.key)
		if err := e.value(n.element, m.value, depth+1); err != nil {
			return inKey(m.key, err)
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) record(n *node, members object, depth int) error {
	given := make([]*member, len(n.fields))
	for i, m := range members {
		if at, ok := n.index[m.key]; ok {
			given[at] = &members[i]
		} else if !e.inDefault {
			return fmt.Errorf("%s has no field %.100q", n, m.key)
		}
	}
	for i, f := range n.fields {
		if err := e.field(f, given[i], depth+1); err != nil {
			return inField(f.name, err)
		}
	}
	return nil
}

func (e *encoder) field(f *field, given *member, depth int) error {
	switch {
	case given != nil:
		return e.value(f.typ, given.value, depth)
	case !f.hasDefault:
		return errors.New("it is missing, and has no default")
	case e.inDefault:
		return e.value(f.typ, f.defaultValue, depth)
	}
	e.inDefault = true
	defer func() { e.inDefault = false }()
	if err := e.value(f.typ, f.defaultValue, depth); err != nil {
		return fmt.Errorf("it is missing, and its default is invalid: %w", err)
	}
	return nil
}

// branchNamed returns the index of the branch with a full name, else of the only one with that short name, else -1.
func (n *node) branchNamed(text string) int {
	full, found, count := qualify(text, ""), -1, 0
	for i, branch := range n.branches {
		if branch.name == full {
			return i
		}
		if branch.name.short == text {
			found, count = i, count+1
		}
	}
	if count > 1 {
		return -1
	}
	return found
}

// branch writes value as branch i of a union, or nothing if it fails.
func (e *encoder) branch(n *node, i int, value any, depth int) error {
	start := len(e.out)
	e.long(i)
	err := e.value(n.branches[i], value, depth)
	if err != nil {
		e.out = e.out[:start]
	}
	return err
}

func (e *encoder) union(n *node, value any, depth int) error {
	members, isObject := value.(object)
	var wrappedErr, err error
	if len(members) == 1 && !e.inDefault {
		if i := n.branchNamed(members[0].key); i >= 0 {
			if wrappedErr = e.branch(n, i, members[0].value, depth); wrappedErr == nil {
				return nil
			}
		}
	}
	var chosen *node
	candidates := e.candidates(n, value)
	for _, i := range candidates {
		switch err = e.branch(n, i, value, depth); {
		case e.budget < 0 || errors.Is(err, schema.ErrTooLarge):
			return err
		case err != nil:
		case !isObject || e.inDefault:
			return nil
		case chosen != nil:
			return fmt.Errorf("the object fits both %s and %s: name the branch, as in {%q: …}",
				chosen, n.branches[i], chosen.name)
		default:
			chosen = n.branches[i]
		}
	}
	switch {
	case chosen != nil:
		return nil
	case wrappedErr != nil || len(candidates) == 1:
		return cmp.Or(wrappedErr, err)
	case len(candidates) > 1:
		return fmt.Errorf("%s fits no branch of %s: to see why, name one, as in {%q: …}",
			describe(value), n, n.branches[candidates[0]].name)
	}
	return mismatch(n, value)
}

var rounding = map[kind]int{kindDouble: 1, kindFloat: 2}

// candidates returns the branches to try for a plain value. Those that round come last, except for a default.
func (e *encoder) candidates(n *node, value any) (indexes []int) {
	for i, branch := range n.branches {
		if branch.takes(value) {
			indexes = append(indexes, i)
		}
	}
	if !e.inDefault {
		slices.SortStableFunc(indexes, func(a, b int) int {
			return rounding[n.branches[a].kind] - rounding[n.branches[b].kind]
		})
	}
	return indexes
}
