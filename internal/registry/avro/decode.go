package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"varve/internal/registry/schema"
)

var errTruncated = errors.New("the payload ends too early")

// maxOutput returns how many bytes an input may be converted to. Field names and defaults come from the schema.
func maxOutput(input []byte) int { return min(2*schema.MaxBytes+256*len(input), 64<<20) }

// Validate returns why a payload is not exactly one value of the schema. It allocates nothing for a valid payload.
func (s *Schema) Validate(payload []byte, _ []int) error {
	d := decoder{in: payload}
	return d.run(s.root)
}

// Decode returns a payload as JSON. The value of a union is plain, unless that would hide its branch.
func (s *Schema) Decode(payload []byte, _ []int) ([]byte, error) {
	d := decoder{in: payload, printing: true, trial: newEncoder(payload)}
	if err := d.run(s.root); err != nil {
		return nil, err
	}
	return d.out, nil
}

type decoder struct {
	in, out  []byte
	printing bool
	bare     bool // the root is bytes, which Confluent's serializers write without a length
	budget   int  // values left: nulls and records take no bytes, so the payload does not bound them
	maxOut   int
	trial    *encoder // finds the branch that a plain value would get
	soleKey  string   // of the object that was printed last, if it has exactly one
}

func (d *decoder) run(root *node) error {
	d.begin(root)
	if err := d.value(root, 0); err != nil {
		return err
	}
	return d.end()
}

func (d *decoder) begin(root *node) {
	d.budget, d.maxOut, d.bare = 1024+16*len(d.in), maxOutput(d.in), root.kind == kindBytes
}

func (d *decoder) end() error {
	if len(d.in) > 0 {
		return fmt.Errorf("trailing bytes after the value: %d", len(d.in))
	}
	return nil
}

func (d *decoder) print(text string) {
	if d.printing {
		d.out = append(d.out, text...)
	}
}

func (d *decoder) value(n *node, depth int) error {
	if d.budget--; d.budget < 0 || len(d.out) > d.maxOut {
		return errTooComplex
	}
	if depth > schema.MaxDepth {
		return errTooDeep
	}
	switch n.kind {
	case kindNull:
		d.print("null")
		return nil
	case kindBoolean:
		_, err := d.boolean()
		return err
	case kindInt, kindLong:
		_, err := d.integer(n)
		return err
	case kindFloat, kindDouble:
		_, err := d.float(n.bits())
		return err
	case kindString:
		_, err := d.text()
		return err
	case kindBytes, kindFixed:
		_, err := d.bytes(n)
		return err
	case kindEnum:
		i, err := d.index(n, len(n.symbols))
		if err == nil && d.printing {
			d.out = appendString(d.out, n.symbols[i])
		}
		return err
	case kindUnion:
		return d.union(n, depth)
	case kindRecord:
		return d.record(n, depth)
	}
	return d.collection(n, depth)
}

func (d *decoder) long() (int64, error) {
	number, size := binary.Varint(d.in)
	if size == 0 {
		return 0, errTruncated
	}
	if size < 0 {
		return 0, errors.New("a number has more than 64 bits")
	}
	d.in = d.in[size:]
	return number, nil
}

func (d *decoder) take(size int64) (data []byte, err error) {
	if size < 0 {
		return nil, fmt.Errorf("the length %d is negative", size)
	}
	if size > int64(len(d.in)) {
		return nil, errTruncated
	}
	data, d.in = d.in[:size], d.in[size:]
	return data, nil
}

func (d *decoder) index(n *node, count int) (int, error) {
	i, err := d.long()
	if err == nil && (i < 0 || i >= int64(count)) {
		err = fmt.Errorf("%s has no index %d", n, i)
	}
	return int(i), err
}

func (d *decoder) boolean() (bool, error) {
	data, err := d.take(1)
	if err != nil {
		return false, err
	}
	if data[0] > 1 {
		return false, fmt.Errorf("the byte %d is not a boolean", data[0])
	}
	d.print(strconv.FormatBool(data[0] == 1))
	return data[0] == 1, nil
}

func (d *decoder) integer(n *node) (int64, error) {
	before := len(d.in)
	number, err := d.long()
	switch {
	case err != nil:
		return 0, err
	case n.kind == kindInt && (int64(int32(number)) != number || before-len(d.in) > binary.MaxVarintLen32):
		return 0, errors.New("an int has more than 32 bits")
	case !d.printing:
	case n.logical.time != nil:
		d.out = n.logical.time.append(d.out, number)
	default:
		d.out = strconv.AppendInt(d.out, number, 10)
	}
	return number, nil
}

func (d *decoder) float(bits int) (float64, error) {
	data, err := d.take(int64(bits / 8))
	if err != nil {
		return 0, err
	}
	number := float64(math.Float32frombits(binary.LittleEndian.Uint32(data)))
	if bits == 64 {
		number = math.Float64frombits(binary.LittleEndian.Uint64(data))
	}
	switch size := math.Abs(number); {
	case !d.printing:
	case size == 0 || size >= 1e-6 && size < 1e21:
		d.out = strconv.AppendFloat(d.out, number, 'f', -1, bits)
	case size <= math.MaxFloat64:
		d.out = strconv.AppendFloat(d.out, number, 'e', -1, bits)
	default:
		d.out = appendJSON(d.out, javaFloat(number, bits))
	}
	return number, nil
}

func (d *decoder) text() ([]byte, error) {
	size, err := d.long()
	if err != nil {
		return nil, err
	}
	data, err := d.take(size)
	if !utf8.Valid(data) {
		return nil, errors.New("the string is not UTF-8")
	}
	if d.printing {
		d.out = appendString(d.out, data)
	}
	return data, err
}

func (d *decoder) bytes(n *node) (data []byte, err error) {
	size := int64(n.size)
	if d.bare {
		size = int64(len(d.in))
	} else if n.kind == kindBytes {
		if size, err = d.long(); err != nil {
			return nil, err
		}
	}
	data, err = d.take(size)
	switch {
	case err != nil:
		return nil, err
	case n.logical.precision > 0 && size > maxDigits:
		return nil, fmt.Errorf("a decimal of %d bytes is %w", size, schema.ErrTooLarge)
	case !d.printing:
	case n.logical.precision > 0:
		d.out = AppendDecimal(d.out, data, n.logical.scale)
	case n.logical.uuid:
		d.out = appendUUID(d.out, data)
	default:
		d.print(`"`)
		for _, c := range data {
			if c > '~' {
				d.out = appendCodePoint(d.out, c)
			} else {
				d.out = appendEscaped(d.out, c)
			}
		}
		d.print(`"`)
	}
	return data, nil
}

func (d *decoder) record(n *node, depth int) error {
	d.print("{")
	for i, f := range n.fields {
		if d.printing {
			d.out = append(appendString(appendComma(d.out, i), f.name), ':')
		}
		if err := d.value(f.typ, depth+1); err != nil {
			return inField(f.name, err)
		}
	}
	d.print("}")
	if d.soleKey = ""; len(n.fields) == 1 {
		d.soleKey = n.fields[0].name
	}
	return nil
}

// collection reads an array or a map.
func (d *decoder) collection(n *node, depth int) error {
	brackets := "[]"
	if n.kind == kindMap {
		brackets = "{}"
	}
	d.print(brackets[:1])
	var soleKey []byte
	err := d.blocks(func(index int) (err error) {
		if soleKey, err = d.item(n, index, depth); index > 0 {
			soleKey = nil
		}
		return err
	})
	if d.print(brackets[1:]); d.printing {
		d.soleKey = string(soleKey)
	}
	return err
}

func (d *decoder) blocks(item func(index int) error) error {
	for total := 0; ; {
		count, err := d.long()
		size, sized := int64(0), count < 0
		if sized {
			count = -max(count, -math.MaxInt64)
			size, err = d.long()
		}
		if err != nil || count == 0 {
			return err
		}
		before := len(d.in)
		for range count {
			if err := item(total); err != nil {
				return err
			}
			total++
		}
		if sized && size != int64(before-len(d.in)) { // readers that skip the block rely on it
			return fmt.Errorf("a block declares %d bytes, and has %d", size, before-len(d.in))
		}
	}
}

func (d *decoder) item(n *node, index, depth int) (key []byte, err error) {
	if index > 0 {
		d.print(",")
	}
	if n.kind == kindMap {
		if key, err = d.text(); err != nil {
			return nil, err
		}
		d.print(":")
	}
	switch err := d.value(n.element, depth+1); {
	case err == nil:
		return key, nil
	case n.kind == kindMap:
		return nil, inKey(string(key), err)
	default:
		return nil, inItem(index, err)
	}
}

func (d *decoder) union(n *node, depth int) error {
	i, err := d.index(n, len(n.branches))
	if err != nil {
		return err
	}
	start := len(d.out)
	if err := d.value(n.branches[i], depth); err != nil {
		return err
	}
	if d.printing && d.hidesBranch(n, i, d.out[start:]) {
		opening := append(appendString([]byte("{"), n.branches[i].name.String()), ':')
		d.out = append(slices.Insert(d.out, start, opening...), '}')
	}
	return nil
}

// hidesBranch reports whether plain, the value of branch i that was just printed, might be taken for another's.
func (d *decoder) hidesBranch(union *node, i int, plain []byte) bool {
	branch := union.branches[i]
	if branch.kind == kindNull || branch.kind == kindBoolean || branch.kind == kindArray {
		return false
	}
	if d.trial.budget -= len(union.branches); d.trial.budget < 0 {
		return true
	}
	hasRival := slices.ContainsFunc(union.branches, func(other *node) bool {
		return other != branch && other.kind != kindNull && other.isObject() == branch.isObject()
	})
	if branch.isObject() {
		return hasRival || union.branchNamed(d.soleKey) >= 0
	}
	if !hasRival {
		return false
	}
	value, err := readJSON(plain, 0, false)
	if d.trial.out = d.trial.out[:0]; err != nil || d.trial.value(union, value, 0) != nil {
		return true
	}
	chosen, _ := binary.Varint(d.trial.out)
	return chosen != int64(i)
}
