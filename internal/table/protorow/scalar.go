package protorow

import (
	"encoding/binary"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/protobuf"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

var numbers = map[protoreflect.Kind]struct {
	kind iceberg.Kind
	set  func(*datafile.Column, uint64)
}{
	protoreflect.BoolKind:     {iceberg.Boolean, setBool},
	protoreflect.Int32Kind:    {iceberg.Int, setInt32},
	protoreflect.Sfixed32Kind: {iceberg.Int, setInt32},
	protoreflect.Sint32Kind:   {iceberg.Int, setSint32},
	protoreflect.Uint32Kind:   {iceberg.Long, setUint32},
	protoreflect.Fixed32Kind:  {iceberg.Long, setUint32},
	protoreflect.Int64Kind:    {iceberg.Long, setInt64},
	protoreflect.Sfixed64Kind: {iceberg.Long, setInt64},
	protoreflect.Sint64Kind:   {iceberg.Long, setSint64},
	protoreflect.Uint64Kind:   {iceberg.Decimal, setUint64},
	protoreflect.Fixed64Kind:  {iceberg.Decimal, setUint64},
	protoreflect.FloatKind:    {iceberg.Float, setFloat},
	protoreflect.DoubleKind:   {iceberg.Double, setDouble},
}

func setBool(c *datafile.Column, v uint64)   { c.SetBool(v != 0) }
func setInt32(c *datafile.Column, v uint64)  { c.SetInt(int32(v)) }
func setSint32(c *datafile.Column, v uint64) { setSint64(c, v&math.MaxUint32) }
func setUint32(c *datafile.Column, v uint64) { c.SetLong(int64(uint32(v))) }
func setInt64(c *datafile.Column, v uint64)  { c.SetLong(int64(v)) }
func setSint64(c *datafile.Column, v uint64) { c.SetLong(protowire.DecodeZigZag(v)) }
func setFloat(c *datafile.Column, v uint64)  { c.SetFloat(math.Float32frombits(uint32(v))) }
func setDouble(c *datafile.Column, v uint64) { c.SetDouble(math.Float64frombits(v)) }

func setUint64(c *datafile.Column, v uint64) {
	c.SetDecimal(binary.BigEndian.AppendUint64(make([]byte, 1, 9), v)) // the first byte is the sign
}

func setBytes(c *datafile.Column, value []byte) error {
	c.SetBytes(value)
	return nil
}

func varint(value []byte) uint64 {
	v, _ := protowire.ConsumeVarint(value)
	return v
}

func fixed(value []byte) uint64 {
	var padded [8]byte
	copy(padded[:], value)
	return binary.LittleEndian.Uint64(padded[:])
}

func (d *decoder) scalar(f protoreflect.FieldDescriptor) *node {
	switch f.Kind() {
	case protoreflect.StringKind:
		return d.newNode(iceberg.String, setBytes)
	case protoreflect.BytesKind:
		return d.newNode(iceberg.Binary, setBytes)
	case protoreflect.EnumKind:
		return d.enum(f.Enum().Values())
	}
	number, read := numbers[f.Kind()], fixed
	if protobuf.WireType(f.Kind()) == protowire.VarintType {
		read = varint
	}
	n := d.newNode(number.kind, func(c *datafile.Column, value []byte) error {
		number.set(c, read(value))
		return nil
	})
	if number.kind == iceberg.Decimal {
		n.shape.Precision = 20 // the digits of MaxUint64
	}
	return n
}

func (d *decoder) enum(values protoreflect.EnumValueDescriptors) *node {
	return d.newNode(iceberg.String, func(c *datafile.Column, value []byte) error {
		number := protoreflect.EnumNumber(varint(value))
		if known := values.ByNumber(number); known != nil {
			name := string(known.Name())
			c.SetString(name)
			return d.budget.Spend(len(name))
		}
		c.SetString(strconv.Itoa(int(number)))
		return nil
	})
}
