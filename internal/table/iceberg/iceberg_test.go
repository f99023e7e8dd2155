package iceberg

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/avro/ocf"
)

var testSchema = Schema{ID: 7, LastFieldID: 5, Fields: []Field{{ID: 1, Name: "m", Kind: Map, Fields: []Field{
	{ID: 2, Kind: String, Required: true},
	{ID: 3, Kind: List, Fields: []Field{{ID: 4, Kind: Struct, Fields: []Field{
		{ID: 5, Name: "d", Kind: Decimal, Precision: 9, Scale: 2, Required: true, Sources: []string{"hidden"}}}}}},
}}}}

func check[T any](t testing.TB, got, want T, err error) {
	t.Helper()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("error %v\ngot  %+v\nwant %+v", err, got, want)
	}
}

func TestSchemaJSON(t *testing.T) {
	t.Parallel()
	check(t, string(testSchema.Encode().Fields), `[{"id":1,"name":"m","required":false,"type":{"key":"string",`+
		`"key-id":2,"type":"map","value":{"element":{"fields":[{"id":5,"name":"d","required":true,`+
		`"type":"decimal(9, 2)"}],"type":"struct"},"element-id":4,"element-required":false,"type":"list"},`+
		`"value-id":3,"value-required":false}}]`, nil)
}

func TestMetadataRoundTrip(t *testing.T) {
	t.Parallel()
	for want, snapshots := range map[string][]Snapshot{
		`"snapshots":[],"current-snapshot-id":-1,"refs":{},"snapshot-log":[],`: {},
		`"current-snapshot-id":9007199254740993,"refs":{"main":{"snapshot-id":9007199254740993,"type":"branch"}},` +
			`"snapshot-log":[{"snapshot-id":1,"timestamp-ms":5},{"snapshot-id":9007199254740993,"timestamp-ms":6}]`: {
			{ID: 1, TimestampMs: 5}, {ID: 1<<53 + 1, ParentID: 1, TimestampMs: 6}},
	} {
		m := &Metadata{Schemas: []EncodedSchema{testSchema.Encode()}, Snapshots: snapshots}
		data, err := m.Encode()
		if err != nil || !strings.Contains(string(data), want) {
			t.Fatalf("%s lacks %s: %v", data, want, err)
		}
		got, err := ParseMetadata(data)
		check(t, got, m, err)
	}
}

func TestManifestRoundTrip(t *testing.T) {
	t.Parallel()
	counts, bounds := map[int]int64{5: 0, 2: 3}, map[int][]byte{2: []byte("a")}
	f := NewDataFile("s3://b/a", 9, Metrics{3, counts, counts, counts, counts, bounds, bounds, []int64{4}})
	s := &Snapshot{ID: 50, SequenceNumber: 5}
	entries := []Entry{{Added, 50, 5, 5, f}, {Existing, 30, 3, 3, f}, {Deleted, 50, 1, 1, f}}
	m, data, err := WriteManifest(testSchema.Encode(), s, entries)
	check(t, m, Manifest{Bytes: int64(len(data)), SequenceNumber: 5, MinSequenceNumber: 3, SnapshotID: 50,
		AddedFiles: 1, ExistingFiles: 1, DeletedFiles: 1, AddedRows: 3, ExistingRows: 3, DeletedRows: 3,
		Partitions: []any{}}, err)
	got, err := ReadManifest(data)
	check(t, got, entries, err)

	r, err := ocf.NewReader(bytes.NewReader(data))
	check(t, err, nil, nil)
	for key, want := range map[string]string{"format-version": "2", "schema-id": "7", "content": "data",
		"partition-spec": "[]", "partition-spec-id": "0"} {
		check(t, string(r.Metadata()[key]), want, nil)
	}
	check(t, bytes.Count(r.Metadata()["avro.schema"], []byte(`"field-id"`)), 30, r.Close())

	data, err = WriteManifestList(s, []Manifest{m})
	check(t, err, nil, nil)
	list, err := ReadManifestList(data)
	check(t, list, []Manifest{m}, err)
}

func FuzzRead(f *testing.F) {
	m, manifest, _ := WriteManifest(testSchema.Encode(), &Snapshot{}, []Entry{{}})
	list, _ := WriteManifestList(&Snapshot{}, []Manifest{m})
	file, _ := Metadata{Schemas: []EncodedSchema{testSchema.Encode()}}.Encode()
	f.Add(manifest)
	f.Add(list)
	f.Add(file)
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = ReadManifest(data)
		_, _ = ReadManifestList(data)
		if m, err := ParseMetadata(data); err == nil {
			_, err = m.Encode()
			check(t, err, nil, nil)
		}
	})
}
