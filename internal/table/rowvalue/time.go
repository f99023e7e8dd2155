package rowvalue

import (
	"math"
	"time"

	"varve/internal/table/iceberg"
)

// A TimeType is a date or a time that Avro's logical types, Kafka Connect or Debezium name.
type TimeType struct {
	Encoding string // "int", "long" or "string"
	Kind     iceberg.Kind
	Unit     time.Duration // 0 for days and text
}

const connect, debezium = "org.apache.kafka.connect.data.", "io.debezium.time."

// TimeTypes gives all times of day one unit, since they share a column when the schema changes.
var TimeTypes = map[string]TimeType{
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

// Infinities are the values of Debezium's texts for them.
var Infinities = map[string]int64{"infinity": math.MaxInt64, "-infinity": -math.MaxInt64}

// Value converts a number to its column's unit, rounding down. It returns false if the result is out of range.
func (t TimeType) Value(v int64) (int64, bool) {
	const limit = 9.2e18 // µs. DuckDB fails on the last days that a long can hold
	switch {
	case v == jdbcInfinity || v == math.MaxInt64:
		return math.MaxInt64, true
	case v == jdbcMinusInfinity || v <= -math.MaxInt64:
		return -math.MaxInt64, true
	case t.Unit == time.Nanosecond:
		return time.Unix(0, v).UnixMicro(), true
	case t.Unit == time.Millisecond:
		return v * 1000, max(v, -v) <= limit/1000
	}
	return v, max(v, -v) <= limit
}
