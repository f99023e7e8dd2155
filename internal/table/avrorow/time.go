package avrorow

import (
	"fmt"
	"math"
	"time"

	"varve/internal/registry/avro"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

type timeType struct {
	encoding string // the Avro type
	kind     iceberg.Kind
	unit     time.Duration // 0 for days and text
}

const debezium = "io.debezium.time."

// timeTypes gives all times of day one unit, since they share a column when the schema changes.
var timeTypes = map[string]timeType{
	"date":                   {"int", iceberg.Date, 0},
	"time-millis":            {"int", iceberg.Long, time.Millisecond},
	"time-micros":            {"long", iceberg.Long, time.Microsecond},
	"timestamp-millis":       {"long", iceberg.Timestamptz, time.Millisecond},
	"timestamp-micros":       {"long", iceberg.Timestamptz, time.Microsecond},
	"timestamp-nanos":        {"long", iceberg.Timestamptz, time.Nanosecond},
	"local-timestamp-millis": {"long", iceberg.Timestamp, time.Millisecond},
	"local-timestamp-micros": {"long", iceberg.Timestamp, time.Microsecond},
	"local-timestamp-nanos":  {"long", iceberg.Timestamp, time.Nanosecond},

	connect + "Date":      {"int", iceberg.Date, 0},
	connect + "Time":      {"int", iceberg.Long, time.Millisecond},
	connect + "Timestamp": {"long", iceberg.Timestamptz, time.Millisecond},

	debezium + "Date":           {"int", iceberg.Date, 0},
	debezium + "Time":           {"int", iceberg.Long, time.Millisecond},
	debezium + "MicroTime":      {"long", iceberg.Long, time.Microsecond},
	debezium + "NanoTime":       {"long", iceberg.Long, time.Nanosecond},
	debezium + "Timestamp":      {"long", iceberg.Timestamp, time.Millisecond},
	debezium + "MicroTimestamp": {"long", iceberg.Timestamp, time.Microsecond},
	debezium + "NanoTimestamp":  {"long", iceberg.Timestamp, time.Nanosecond},
	debezium + "IsoTimestamp":   {"string", iceberg.Timestamp, 0},
	debezium + "ZonedTimestamp": {"string", iceberg.Timestamptz, 0},
}

// Debezium sends Postgres's infinite timestamps as the JDBC driver's constants, in ms and µs alike. Tables have
// ±MaxInt64, which keeps their order and is DuckDB's infinity.
const jdbcInfinity, jdbcMinusInfinity = 9223372036825200000, -9223372036832400000

func (d *decoder) time(t avro.Type, typ timeType) *node {
	if typ.encoding == "string" {
		return d.newNode(typ.kind, d.readTimestampText)
	}
	return d.newNode(typ.kind, func(c *datafile.Column) error {
		v, err := d.in.Integer(t)
		switch {
		case v == jdbcInfinity:
			v = math.MaxInt64
		case v == jdbcMinusInfinity:
			v = -math.MaxInt64
		case typ.unit == time.Nanosecond:
			v = time.Unix(0, v).UnixMicro()
		case typ.unit != time.Millisecond:
		case v > math.MaxInt64/1000 || v < math.MinInt64/1000:
			return fmt.Errorf("the timestamp of %d ms is out of range", v)
		default:
			v *= 1000
		}
		c.SetLong(v)
		return err
	})
}

func (d *decoder) readTimestampText(c *datafile.Column) error {
	text, err := d.in.Text()
	var at time.Time
	switch {
	case err != nil:
		return err
	case string(text) == "infinity":
		c.SetLong(math.MaxInt64)
	case string(text) == "-infinity":
		c.SetLong(-math.MaxInt64)
	case at.UnmarshalText(text) != nil:
		return fmt.Errorf("%.40q is not an RFC 3339 timestamp", text)
	default:
		c.SetLong(at.UnixMicro())
	}
	return nil
}
