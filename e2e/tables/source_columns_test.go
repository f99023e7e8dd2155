//go:build e2e

package tables

// A sourceColumn is a column of the tables that Debezium follows.
type sourceColumn struct {
	name, typ string
	// values are SQL. Debezium's snapshots distort those of streamed, so they are written only afterwards.
	values, streamed []string
	// text is DuckDB's expression for what Postgres reads as the value, with $ for the column. Empty means a cast.
	text string
}

// large aggregates 1,000 values of i, which Postgres stores outside the row.
func large(aggregate string) string {
	return "(SELECT " + aggregate + " FROM generate_series(1, 1000) AS i)"
}

const (
	textOfTime = `to_microseconds($)::varchar`
	textOfList = `$::varchar[]`
)

// sourceColumns lack what Debezium loses without a trace, which docs/tables.md lists.
var sourceColumns = []sourceColumn{
	{name: "flag", typ: "boolean", values: []string{"true", "false"}},
	{name: "small", typ: "smallint", values: []string{"-32768", "0", "32767"}},
	{name: "medium", typ: "int", values: []string{"-2147483648", "2147483647"}},
	{name: "big", typ: "bigint", values: []string{"-9223372036854775808", "9007199254740993", "9223372036854775807"}},
	{name: "defaulted", typ: "int DEFAULT 7", values: []string{"1"}},
	{name: "single", typ: "real",
		values: []string{"0.1", "'1.4e-45'", "'-3.4028235e38'", "'NaN'", "'Infinity'", "'-Infinity'"}},
	{name: "ratio", typ: "real", values: []string{"0.1", "1e10"}}, // is widened
	{name: "wide", typ: "double precision",
		values: []string{"0.1", "2e23", "'5e-324'", "'1.7976931348623157e308'", "'NaN'", "'-Infinity'"}},
	{name: "price", typ: "numeric(8, 2)", values: []string{"0", "-0.01", "999999.99", "-999999.99"}},
	{name: "digits38", typ: "numeric(38, 0)", values: []string{"1e38 - 1", "1 - 1e38"}},
	{name: "digits50", typ: "numeric(50, 10)", values: []string{"1e40 - 1e-10", "-1e-10"}},
	{name: "weight", typ: "numeric", values: []string{"1.50", "1e100", "-1e-100", "1e-16383"}},
	{name: "cash", typ: "money", values: []string{"1.5", "-0.01"},
		streamed: []string{"'92233720368547758.07'", "'-92233720368547758.08'"}},

	{name: "name", typ: "text", values: []string{"''", `E'"é"\\\n\t😀'`, "'NaN'", "'2026-01-01'",
		large("string_agg(md5(i::text), ' ')")}},
	{name: "label", typ: "varchar(5)", values: []string{"'ééééé'", "' a '"}},
	{name: "code", typ: "char(3)", values: []string{"''", "'a'", "'abc'"}},
	{name: "mood", typ: "mood", values: []string{"'sad'", "'ok'"}},
	{name: "uid", typ: "uuid", values: []string{"md5('a')::uuid", "repeat('0', 32)::uuid", "repeat('f', 32)::uuid"}},
	{name: "address", typ: "inet", values: []string{"'::1'", "'192.0.2.0/24'"}},
	{name: "span", typ: "int4range", values: []string{"'[1,2)'", "'empty'", "'(,)'"}},
	{name: "place", typ: "point", values: []string{"'(0.1,-2)'"}, text: `'(' || $.x || ',' || $.y || ')'`},
	{name: "document", typ: "jsonb", text: `$::json`, values: []string{`'{"a": [1.5, null, "é"]}'`, `'[]'`, `'"x"'`,
		large("jsonb_agg(md5(i::text))")}},
	{name: "note", typ: "json", text: `$::json`, values: []string{`'{"op":"d", "before":1, "after":2}'`}},
	{name: "data", typ: "bytea", text: `'\x' || hex($)`,
		values: []string{"''", `'\x00ff'`, large("decode(string_agg(md5(i::text), ''), 'hex')")}},
	{name: "one_bit", typ: "bit", text: `$::int::varchar`, values: []string{"B'0'", "B'1'"}},
	{name: "bits", typ: "bit(8)", text: `lpad(bin(('0x0' || hex($))::int), 8, '0')`,
		values: []string{"B'00000000'", "B'10000010'", "B'11111111'"}},

	{name: "day", typ: "date",
		values:   []string{"'1969-12-31'", "'9999-12-31'", "'5874897-12-31'", "'infinity'", "'-infinity'"},
		streamed: []string{"'4713-01-01 BC'", "'0001-01-01'", "'1582-10-10'"}},
	{name: "clock", typ: "time", text: textOfTime, values: []string{"'00:00'", "'23:59:59.999999'", "'24:00'"}},
	{name: "clock_ms", typ: "time(3)", text: textOfTime, values: []string{"'23:59:59.999'", "'24:00'"}},
	{name: "clock_tz", typ: "timetz", values: []string{"'12:00:00.5+00'"}},
	{name: "local", typ: "timestamp", values: []string{"'1969-12-31 23:59:59.999999'", "'200000-01-01'",
		"'294276-12-31 23:59:59.999999'", "'infinity'", "'-infinity'"},
		streamed: []string{"'4713-01-01 BC'", "'0001-01-01'"}},
	{name: "local_ms", typ: "timestamp(3)", values: []string{"'1969-12-31 23:59:59.999'",
		"'294276-12-31 23:59:59.999'", "'infinity'", "'-infinity'"}, streamed: []string{"'4713-01-01 BC'"}},
	{name: "instant", typ: "timestamptz", values: []string{"'2026-03-04 05:06:07.000089+02'", "'10000-01-01Z'",
		"'294276-12-31 23:59:59.999999Z'", "'infinity'", "'-infinity'"},
		streamed: []string{"'4713-01-01 00:00Z BC'", "'0001-12-31 00:00Z BC'", "'1582-10-10Z'"}},
	{name: "duration", typ: "interval",
		values: []string{"'0'", "'1 year 2 mons 3 days 04:05:06.789'", "'-1 day -0.000001 s'", "'178000000 years'"}},

	{name: "sizes", typ: "int[]", text: textOfList, values: []string{"'{}'::int[]", "ARRAY[NULL, -2147483648]",
		large("array_agg(hashint4(i))")}},
	{name: "totals", typ: "bigint[]", text: textOfList, values: []string{"ARRAY[9223372036854775807]",
		large("array_agg(hashint8extended(i, 0))")}},
	{name: "tags", typ: "text[]", text: textOfList, values: []string{`ARRAY['', NULL, 'NULL', '{"a"}']`,
		large("array_agg(md5(i::text))")}},
	{name: "uids", typ: "uuid[]", text: textOfList, values: []string{large("array_agg(md5(i::text)::uuid)")}},
	{name: "ratios", typ: "real[]", text: textOfList, values: []string{"'{NaN, 0.1}'::real[]"}},
	{name: "weights", typ: "numeric[]", text: textOfList, values: []string{"ARRAY[1.5, NULL, 1e50]"}},
	{name: "days", typ: "date[]", text: textOfList, values: []string{"'{2026-01-01, infinity}'::date[]"}},
	{name: "instants", typ: "timestamptz[]", text: textOfList,
		values: []string{"'{2026-01-01 01:02:03.000004Z}'::timestamptz[]"}},
}
