package protorow

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"varve/internal/registry/protobuf"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

const maxWellKnownFields = 4

// wellKnown returns nil for an ordinary message. It checks the fields too, since a schema may declare any name.
func (d *decoder) wellKnown(m protoreflect.MessageDescriptor, f protoreflect.FieldDescriptor) *node {
	switch m.FullName() {
	case "google.protobuf.Any", "google.protobuf.Struct", "google.protobuf.Value", "google.protobuf.ListValue":
		return d.json(m)
	}
	switch signature(m) {
	case "google.protobuf.Timestamp int64 int32":
		return d.newNode(iceberg.Timestamptz, setTimestamp)
	case "google.type.Date int32 int32 int32":
		return d.newNode(iceberg.Date, setDate)
	case "google.type.TimeOfDay int32 int32 int32 int32":
		return d.newNode(iceberg.Long, setTimeOfDay)
	case "confluent.type.Decimal bytes uint32 int32":
		return d.decimal(f)
	case "google.protobuf.BoolValue bool", "google.protobuf.StringValue string", "google.protobuf.BytesValue bytes",
		"google.protobuf.Int32Value int32", "google.protobuf.Int64Value int64", "google.protobuf.FloatValue float",
		"google.protobuf.UInt32Value uint32", "google.protobuf.UInt64Value uint64",
		"google.protobuf.DoubleValue double", "google.type.Decimal string":
		n := d.scalar(m.Fields().Get(0))
		set := n.set
		n.set = func(c *datafile.Column, value []byte) error { return set(c, lastValues(value)[0]) }
		return n
	}
	return nil
}

// signature returns the name and the types of a message whose fields are singular and numbered from 1, or "".
func signature(m protoreflect.MessageDescriptor) string {
	words := []string{string(m.FullName())}
	for i := range m.Fields().Len() {
		f := m.Fields().ByNumber(protoreflect.FieldNumber(i + 1))
		if f == nil || f.IsList() || i == maxWellKnownFields {
			return ""
		}
		words = append(words, f.Kind().String())
	}
	return strings.Join(words, " ")
}

// lastValues returns the value of field 1 at index 0, and so on.
func lastValues(data []byte) (values [maxWellKnownFields][]byte) {
	for len(data) > 0 {
		number, _, value, size := protobuf.ConsumeField(data)
		if data = data[size:]; number <= maxWellKnownFields {
			values[number-1] = value
		}
	}
	return values
}

func asInt32(value []byte) int { return int(int32(varint(value))) }

func setTimestamp(c *datafile.Column, value []byte) error {
	v := lastValues(value)
	at := timestamppb.Timestamp{Seconds: int64(varint(v[0])), Nanos: int32(varint(v[1]))}
	if !at.IsValid() {
		return fmt.Errorf("the timestamp of %d s and %d ns is out of range", at.Seconds, at.Nanos)
	}
	c.SetLong(at.AsTime().UnixMicro())
	return nil
}

func setDate(c *datafile.Column, value []byte) error {
	v := lastValues(value)
	year, month, day := asInt32(v[0]), time.Month(asInt32(v[1])), asInt32(v[2])
	if year == 0 && month == 0 && day == 0 {
		return nil
	}
	at := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if year < 1 || year > 9999 || at.Month() != month || at.Day() != day {
		return fmt.Errorf("%04d-%02d-%02d is not a full date", year, month, day)
	}
	c.SetInt(int32(at.Unix() / (24 * 60 * 60)))
	return nil
}

// setTimeOfDay allows 24:00 and leap seconds, as the type does.
func setTimeOfDay(c *datafile.Column, value []byte) error {
	v := lastValues(value)
	hours, minutes, seconds, nanos := asInt32(v[0]), asInt32(v[1]), asInt32(v[2]), asInt32(v[3])
	if min(hours, minutes, seconds, nanos) < 0 || hours > 24 || minutes > 59 || seconds > 60 || nanos >= 1e9 {
		return fmt.Errorf("%02d:%02d:%02d.%09d is not a time of day", hours, minutes, seconds, nanos)
	}
	c.SetLong(time.Date(1970, 1, 1, hours, minutes, seconds, nanos, time.UTC).UnixMicro())
	return nil
}

// decimal takes the column's type from the field's options. Each value has a scale of its own.
func (d *decoder) decimal(f protoreflect.FieldDescriptor) *node {
	n := d.newNode(iceberg.String, func(c *datafile.Column, value []byte) error {
		v := lastValues(value)
		return d.budget.SetDecimal(c, v[0], asInt32(v[2]))
	})
	if f == nil {
		return n
	}
	if d.params[f] == nil {
		d.params[f] = protobuf.Params(f)
	}
	precision, _ := strconv.Atoi(d.params[f]["precision"])
	if scale, err := strconv.Atoi(d.params[f]["scale"]); err == nil {
		n.shape = rowvalue.DecimalShape(precision, scale)
	}
	return n
}
