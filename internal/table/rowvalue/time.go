package rowvalue

import (
	"bytes"
	"math"
	"slices"
	"strconv"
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

// Debezium sends Postgres's infinite timestamps as the JDBC driver's constants, taken for µs, or in ms as they are or
// divided by 1000. Tables have ±MaxInt64, which keeps their order and is DuckDB's infinity.
const jdbcInfinity, jdbcMinusInfinity = 9223372036825200000, -9223372036832400000

// maxMicros bounds the finite timestamps. DuckDB fails on the last days that a long can hold.
const maxMicros = 9.2e18

// infiniteDates has what Debezium sends for Postgres's infinite dates. All lie outside of Postgres's range, most
// because they overflow 32 bits. A snapshot converts them in the connector's time zone, so they may be a day off.
// Tables have DuckDB's infinity.
var infiniteDates = map[int64]int64{
	2146033979: math.MaxInt32, // Debezium 3.8; 3.4 sends only the others

	-2147472692: math.MaxInt32, -2147472691: -math.MaxInt32, // from the log
	-622191235: math.MaxInt32, -622191234: math.MaxInt32, -622191233: math.MaxInt32,
	-625821273: -math.MaxInt32, -625821272: -math.MaxInt32, -625821271: -math.MaxInt32,
}

// Value converts a number to its column's unit, rounding down. It returns false if the result is out of range.
func (t TimeType) Value(v int64) (int64, bool) {
	millis := t.Unit == time.Millisecond
	switch {
	case t.Kind == iceberg.Date && max(v, -v) > 1<<29 && infiniteDates[v] != 0:
		return infiniteDates[v], true
	case v == jdbcInfinity || v == math.MaxInt64 || millis && v == jdbcInfinity/1000:
		return math.MaxInt64, true
	case v == jdbcMinusInfinity || v <= -math.MaxInt64 || millis && v == jdbcMinusInfinity/1000:
		return -math.MaxInt64, true
	case t.Unit == time.Nanosecond:
		return time.Unix(0, v).UnixMicro(), true
	case millis:
		return v * 1000, max(v, -v) <= maxMicros/1000
	}
	return v, max(v, -v) <= maxMicros
}

// ParseTimestamp returns the µs of a TimeType's text, rounded down: RFC 3339, ISO 8601's years with a sign, as Java
// writes those beyond 0 to 9999, or Debezium's words for infinity. ok is false for other text, and out of range.
func ParseTimestamp(text []byte) (micros int64, exact, ok bool) {
	switch string(text) {
	case "infinity":
		return math.MaxInt64, true, true
	case "-infinity":
		return -math.MaxInt64, true, true
	}

	// Package time reads only years of four digits, but the calendar repeats every 400.
	var addedYears int
	if len(text) > 0 && (text[0] == '+' || text[0] == '-') {
		end := 1 + bytes.IndexByte(text[1:], '-')
		year, err := strconv.ParseInt(string(text[:end]), 10, 32)
		if err != nil {
			return 0, false, false
		}
		like := 2000 + int(year)%400
		addedYears, text = int(year)-like, slices.Concat([]byte(strconv.Itoa(like)), text[end:])
	}
	var at time.Time
	if at.UnmarshalText(text) != nil {
		return 0, false, false
	}
	at = at.UTC().AddDate(addedYears, 0, 0)
	return at.UnixMicro(), at.Nanosecond()%1000 == 0, max(at.Unix(), -at.Unix()) <= maxMicros/1e6
}
