package convert

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/schema"
	"varve/internal/table/iceberg"
)

// A connectType is one of Kafka Connect's types, as JsonConverter and Confluent's AvroConverter declare it.
type connectType struct{ json, avro string }

// A connectValue is what those write for a value.
type connectValue struct{ json, avro string }

func primitive(name string) connectType {
	avro := map[string]string{"int8": "int", "int16": "int", "int32": "int", "int64": "long"}[name]
	return connectType{`"type":"` + name + `"`, `"type":"` + cmp.Or(avro, name) + `"`}
}

func namedType(base, name string) connectType {
	t := primitive(base)
	return connectType{t.json + `,"name":"` + name + `"`, t.avro + `,"connect.name":"` + name + `"`}
}

func debeziumType(base, name string) connectType { return namedType(base, "io.debezium."+name) }

func logicalType(base, name, logical string) connectType {
	t := namedType(base, "org.apache.kafka.connect.data."+name)
	t.avro += `,"logicalType":"` + logical + `"`
	return t
}

// decimalType takes 0 for no precision.
func decimalType(precision, scale int) connectType {
	t, parameters := logicalType("bytes", "Decimal", "decimal"), fmt.Sprintf(`{"scale":"%d"}`, scale)
	if precision > 0 {
		parameters = fmt.Sprintf(`{"scale":"%d","connect.decimal.precision":"%d"}`, scale, precision)
	}
	return connectType{t.json + `,"parameters":` + parameters, fmt.Sprintf(
		`%s,"connect.parameters":%s,"precision":%d,"scale":%d`, t.avro, parameters, cmp.Or(precision, 64), scale)}
}

func arrayType(of connectType) connectType {
	return connectType{`"type":"array","items":{` + of.json + `}`, `"type":"array","items":{` + of.avro + `}`}
}

var variableScaleType = connectType{`"type":"struct","name":"io.debezium.data.VariableScaleDecimal",
	"fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]`,
	`"type":"record","name":"V","connect.name":"io.debezium.data.VariableScaleDecimal",
	"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]`}

func integer(n int64) connectValue {
	return connectValue{fmt.Sprint(n), string(binary.AppendVarint(nil, n))}
}

func str(s string) connectValue {
	return connectValue{fmt.Sprintf("%q", s), integer(int64(len(s))).avro + s}
}

func octets(s string) connectValue {
	return connectValue{str(base64.StdEncoding.EncodeToString([]byte(s))).json, str(s).avro}
}

func float(json string, v float64) connectValue {
	return connectValue{json, string(binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(v))))}
}

func double(json string, v float64) connectValue {
	return connectValue{json, string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(v)))}
}

func variableScale(scale int64, unscaled string) connectValue {
	s, v := integer(scale), octets(unscaled)
	return connectValue{`{"scale":` + s.json + `,"value":` + v.json + `}`, s.avro + v.avro}
}

func array(items ...connectValue) connectValue {
	var texts []string
	avro := integer(int64(len(items))).avro
	for _, item := range items {
		texts, avro = append(texts, item.json), avro+item.avro
	}
	return connectValue{"[" + strings.Join(texts, ",") + "]", avro + "\x00"}
}

// records returns a record with the field f from each converter.
func (f *fixture) records(t connectType, v connectValue) (json, avro string) {
	id := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"f","type":{`+t.avro+`}}`))
	return `{"schema":{"type":"struct","fields":[{"field":"f",` + t.json + `}]},"payload":{"f":` + v.json + `}}`,
		id + v.avro
}

func fullType(f iceberg.Field) string {
	name := typeName(&f)
	for _, part := range f.Fields {
		name += " " + fullType(part)
	}
	return name
}

// The encodings are those that Debezium 3.4.0 has sent for Postgres 15, where Postgres has the type.
func TestConnectsTypesAreTheSameInAvroAndJSON(t *testing.T) {
	t.Parallel()
	const infinity, minusInfinity, misfit = "9223372036854775807", "-9223372036854775807", "<nil>"
	date, zoned := debeziumType("int32", "time.Date"), debeziumType("string", "time.ZonedTimestamp")
	millis, micros := debeziumType("int64", "time.Timestamp"), debeziumType("int64", "time.MicroTimestamp")
	for _, c := range []struct {
		typ          connectType
		value        connectValue
		column, cell string
	}{
		{primitive("boolean"), connectValue{"true", "\x01"}, "boolean", "true"},
		{primitive("int8"), integer(-128), "int", "-128"},
		{primitive("int16"), integer(32767), "int", "32767"},
		{primitive("int32"), integer(math.MinInt32), "int", "-2147483648"},
		{primitive("int64"), integer(math.MinInt64), "long", "-9223372036854775808"},
		{primitive("float"), float("0.1", 0.1), "float", "0.1"},
		{primitive("float"), float("1.4E-45", math.SmallestNonzeroFloat32), "float", "1e-45"},
		{primitive("float"), float("3.4028235E38", math.MaxFloat32), "float", "3.4028235e+38"},
		{primitive("float"), float(`"NaN"`, math.NaN()), "float", "NaN"},
		{primitive("float"), float(`"Infinity"`, math.Inf(1)), "float", "+Inf"},
		{primitive("double"), double(`"-Infinity"`, math.Inf(-1)), "double", "-Inf"},
		{primitive("double"), double("-0.0", math.Copysign(0, -1)), "double", "-0"},
		{primitive("double"), double("4.9E-324", math.SmallestNonzeroFloat64), "double", "5e-324"},
		{primitive("double"), double("1.9999999999999998E23", 2e23), "double", "2e+23"},
		{primitive("string"), str("NaN"), "string", "NaN"},
		{primitive("string"), str("2026-01-01"), "string", "2026-01-01"},
		{primitive("bytes"), octets("\x00\xff"), "binary", "[0 255]"},

		{decimalType(8, 2), octets("\x05\xf5\xe0\xff"), "decimal(8,2)", "999999.99"},
		{decimalType(8, 2), connectValue{"-1.5", str("\xff\x6a").avro}, "decimal(8,2)", "-1.50"},
		{decimalType(0, 2), octets("\x80\x00\x00\x00\x00\x00\x00\x00"), "decimal(38,2)", "-92233720368547758.08"},
		{decimalType(3, 5), octets("\x7b"), "decimal(5,5)", "0.00123"},
		{decimalType(50, 10), octets("\x85"), "string", "-0.0000000123"},
		{decimalType(50, 10), connectValue{"-1.23E-8", str("\x85").avro}, "string", "-0.0000000123"},
		{decimalType(64, 0), octets("\x7b"), "string", "123"},
		{decimalType(5, -2), octets("\x7b"), "string", "12300"},
		{decimalType(2, 0), octets("\x7b"), "decimal(2,0)", misfit},
		{variableScaleType, variableScale(1, "\x0f"), "string", "1.5"},
		{variableScaleType, variableScale(-3, "\xff"), "string", "-1000"},
		{variableScaleType, variableScale(16383, "\x01"), "string", misfit},

		{logicalType("int32", "Date", "date"), integer(-719162), "date", "-719162"},
		{logicalType("int32", "Time", "time-millis"), integer(86399999), "long", "86399999000"},
		{logicalType("int64", "Timestamp", "timestamp-millis"), integer(-1), "timestamptz", "-1000"},
		{date, integer(2145042905), "date", "2145042905"},
		{date, integer(2146033979), "date", "2147483647"},
		{date, integer(-2147472692), "date", "2147483647"},
		{date, integer(-2147472691), "date", "-2147483647"},
		{date, integer(-622191234), "date", "2147483647"},
		{date, integer(-625821272), "date", "-2147483647"},
		{debeziumType("int32", "time.Time"), integer(86400000), "long", "86400000000"},
		{debeziumType("int64", "time.MicroTime"), integer(86400000000), "long", "86400000000"},
		{debeziumType("int64", "time.NanoTime"), integer(7000), "long", "7"},
		{debeziumType("int64", "time.NanoTimestamp"), integer(-7000), "timestamp", "-7"},
		{millis, integer(-210863520000000), "timestamp", "-210863520000000000"},
		{millis, integer(9223372036825200), "timestamp", infinity},
		{millis, integer(-9223372036832400), "timestamp", minusInfinity},
		{millis, integer(9224318015999999), "timestamp", misfit},
		{micros, integer(6249223180800000000), "timestamp", "6249223180800000000"},
		{micros, integer(9223372036825200000), "timestamp", infinity},
		{micros, integer(-9223372036832400000), "timestamp", minusInfinity},
		{micros, integer(-9223372036853775810), "timestamp", misfit}, // the year 294276 has overflowed
		{zoned, str("1970-01-01T01:00:00.5+01:00"), "timestamptz", "500000"},
		{zoned, str("0000-12-31T00:00:00.000000Z"), "timestamptz", "-62135683200000000"},
		{zoned, str("-4712-01-01T00:00:00.000000Z"), "timestamptz", "-210863520000000000"},
		{zoned, str("+10000-01-01T00:00:00.000000Z"), "timestamptz", "253402300800000000"},
		{zoned, str("+294276-12-31T23:59:59.999999Z"), "timestamptz", misfit},
		{zoned, str("+10100-02-29T00:00:00Z"), "timestamptz", misfit},
		{zoned, str("+"), "timestamptz", misfit},
		{zoned, str("infinity"), "timestamptz", infinity},
		{zoned, str("-infinity"), "timestamptz", minusInfinity},
		{debeziumType("string", "time.IsoTimestamp"), str("1970-01-01T00:00:01Z"), "timestamp", "1000000"},
		{debeziumType("string", "time.IsoDate"), str("1970-01-01Z"), "string", "1970-01-01Z"},
		{debeziumType("string", "time.IsoTime"), str("10:00:00Z"), "string", "10:00:00Z"},
		{debeziumType("string", "time.ZonedTime"), str("10:00:00.5Z"), "string", "10:00:00.5Z"},
		{debeziumType("int32", "time.Year"), integer(2155), "int", "2155"},
		{debeziumType("int64", "time.MicroDuration"), integer(-86400000000), "long", "-86400000000"},
		{debeziumType("string", "time.Interval"), str("P1Y2M3DT4H5M6.78S"), "string", "P1Y2M3DT4H5M6.78S"},

		{debeziumType("bytes", "data.Bits"), octets("\x01\x08"), "binary", "[1 8]"},
		{debeziumType("bytes", "data.Bits"), octets(""), "binary", "[]"},
		{debeziumType("string", "data.Uuid"), str("c4ca4238-a0b9-2382-0dcc-509a6f75849b"), "string",
			"c4ca4238-a0b9-2382-0dcc-509a6f75849b"},
		{debeziumType("string", "data.Json"), str(`{"a": [1.10]}`), "string", `{"a": [1.10]}`},
		{debeziumType("string", "data.Xml"), str("<a/>"), "string", "<a/>"},
		{debeziumType("string", "data.Enum"), str("sad"), "string", "sad"},
		{debeziumType("string", "data.EnumSet"), str("a,b"), "string", "a,b"},
		{arrayType(primitive("int16")), array(integer(1), integer(-1)), "list int", "[1 -1]"},
		{arrayType(primitive("float")), array(float(`"NaN"`, math.NaN()), float("0.1", 0.1)), "list float",
			"[NaN 0.1]"},
		{arrayType(variableScaleType), array(variableScale(1, "\x0f")), "list string", "[1.5]"},
		{arrayType(zoned), array(str("infinity")), "list timestamptz", "[" + infinity + "]"},
		{connectType{`"type":"map","keys":{"type":"string"},"values":{"type":"int32"}`, `"type":"map","values":"int"`},
			connectValue{`{"a":1}`, "\x02\x02a\x02\x00"}, "map string int", "map[a:1]"},
	} {
		for i, remark := range []string{"kafka_rest", "kafka_error"} {
			f := newFixture(t, true)
			json, avro := f.records(c.typ, c.value)
			row := f.rows(f.add(f.open(), []string{json, avro}[i]))[0]
			column, cell := fullType(f.Schema.Fields[len(f.Schema.Fields)-1]), fmt.Sprint(row["f"])
			if column != c.column || cell != c.cell || (row[remark] != nil) != (c.cell == misfit) {
				t.Errorf("%s of %s in %s:\n got %s %s, %s %v\nwant %s %s", c.value.json, c.typ.json,
					[]string{"JSON", "Avro"}[i], column, cell, remark, row[remark], c.column, c.cell)
			}
		}
	}
}

func TestColumnsOfRelease040KeepTheirTypesAndValues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind  iceberg.Kind
		typ   connectType
		value connectValue
		cell  string
	}{
		{iceberg.Long, primitive("int32"), integer(7), "7"},
		{iceberg.Double, primitive("float"), float("0.1", 0.1), "0.1"},
		{iceberg.String, decimalType(0, 0), octets("\x01" + strings.Repeat("\x00", 16)),
			"340282366920938463463374607431768211456"},
	} {
		for _, split := range []bool{false, true} {
			f := newFixture(t, true)
			f.Split = split
			f.Schema.LastFieldID++
			old := iceberg.Field{ID: f.Schema.LastFieldID, Name: "f", Kind: c.kind,
				Sources: []string{`name:"f"`, "version:1"}}
			f.Schema.Fields = append(f.Schema.Fields, old)
			json, avro := f.records(c.typ, c.value)
			records := []string{json, avro}
			if c.kind == iceberg.Double { // Avro's column was a float
				records = records[:1]
			}
			for _, row := range f.rows(f.add(f.open(), records...)) {
				if cell := fmt.Sprint(row["f"]); cell != c.cell {
					t.Errorf("%s: got %s, want %s", c.typ.json, cell, c.cell)
				}
			}
			f.hasColumns("f:" + string(c.kind))
			if !slices.ContainsFunc(f.Schema.Fields, func(now iceberg.Field) bool {
				return now.ID == old.ID && now.Precision == 0 && now.Variants == nil
			}) {
				t.Errorf("%s: the column has changed: %+v", c.typ.json, f.Schema.Fields)
			}
		}
	}
}

// As after Postgres's ALTER COLUMN from real to double precision.
func TestAWidenedFloatIsTheSameInAvroAndJSON(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	wide, _ := newFixture(t, true).records(primitive("double"), double("0.1", 0.1))
	json, avro := f.records(primitive("float"), float("0.1", 0.1))
	f.converts(wide, `{"f":0.1}`, json, `{"f":0.10000000149011612}`, avro, `{"f":0.10000000149011612}`)
}
