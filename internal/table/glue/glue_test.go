package glue

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"varve/internal/table/iceberg"
)

func TestParseURL(t *testing.T) {
	t.Parallel()
	const bucket = "s3://logs/varve?region=eu-central-1&profile=brokers"
	for text, want := range map[string]Address{
		"glue://Kafka":                       {"kafka", "eu-central-1", "", "brokers"},
		"glue://a_b/?region=cn-north-1":      {"a_b", "cn-north-1", "", "brokers"},
		"glue://a?endpoint=h:1&profile=lake": {"a", "eu-central-1", "https://h:1", "lake"},
	} {
		if got, err := ParseURL(text, bucket); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}

	for _, text := range []string{"", "kafka", "glue://", "glue://a/b", "glue://key:secret@a", "glue://a?regoin=x",
		"glue://a?endpoint=ftp://h", "glue://a?endpoint=https://key:secret@h", "glue://a?region=%"} {
		if _, err := ParseURL(text, bucket); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", text, err)
		}
	}
	for _, other := range []string{"", "file:///a", "gs://logs", "minio://logs"} {
		if _, err := ParseURL("glue://a", other); err == nil || !strings.Contains(err.Error(), "s3://") {
			t.Errorf("with the bucket %q: %v", other, err)
		}
	}
}

func TestTableName(t *testing.T) {
	t.Parallel()
	if got := TableName("Shop.order-lines", true); got != "shop_order_lines_latest" {
		t.Error(got)
	}
	if got := TableName(strings.Repeat("a", 249), true); len(got) != maxName {
		t.Error(got)
	}
}

func TestNamesInRecordsCannotBreakAType(t *testing.T) {
	t.Parallel()
	text := iceberg.Field{Kind: iceberg.String}
	members := []iceberg.Field{
		{Name: "a:int,b>", Kind: iceberg.Decimal, Precision: 9, Scale: 2},
		{Name: "at", Kind: iceberg.List, Fields: []iceberg.Field{{Kind: iceberg.Timestamptz}}},
		{Name: "counts", Kind: iceberg.Map, Fields: []iceberg.Field{text, {Kind: iceberg.Long}}},
	}
	columns := Columns(iceberg.Schema{Fields: []iceberg.Field{
		{Name: "Order", Kind: iceberg.Struct, Fields: members},
		{Name: strings.Repeat("ä", 128), Kind: iceberg.Binary},
	}})

	const want = "struct<a_int_b_:decimal(9,2),at:array<timestamp>,counts:map<string,bigint>>"
	if columns[0].Name != "order" || columns[0].Type != want || columns[1].Name != strings.Repeat("ä", 127) {
		t.Errorf("%+v", columns)
	}
}

func TestReadError(t *testing.T) {
	t.Parallel()
	read := func(header, body string) *Error {
		return readError("GetTable", &http.Response{Status: "502 Bad Gateway",
			Header: http.Header{"X-Amzn-Errortype": {header}}, Body: io.NopCloser(strings.NewReader(body))})
	}

	if err := read("EntityNotFoundException:http://internal/", ""); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	err := read("", `{"__type":"a.b#AlreadyExistsException","message":"taken"}`)
	if !errors.Is(err, ErrConflict) || err.Message != "taken" {
		t.Error(err)
	}
	if err := read("", "<html>"); errors.Is(err, ErrNotFound) || err.Code != "502 Bad Gateway" {
		t.Error(err)
	}
}
