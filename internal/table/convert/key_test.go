package convert

import (
	"errors"
	"fmt"
	"testing"

	"varve/commitlog/record"
	"varve/internal/registry/schema"
	"varve/internal/table"
)

const idKey = `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`

func batchOfKeys(keys ...string) record.Batch {
	b := record.NewBuilder()
	for _, key := range keys {
		b.Add(0, []byte(key), []byte("v"))
	}
	return b.Build()
}

// wantKeys converts records with some keys, and checks their table.KeyColumn.
func (f *fixture) wantKeys(want string, keys ...string) {
	f.t.Helper()
	c := f.open()
	must(c, c.Add(f.t.Context(), everything, batchOfKeys(keys...)))
	var got []any
	for _, row := range f.rows(c) {
		got = append(got, row[table.KeyColumn])
	}
	if fmt.Sprint(got) != want {
		f.t.Errorf("%q decode to %v, want %s", keys, got, want)
	}
}

func TestKeyColumnComesWithTheFirstDecodedKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	avro := f.register("orders-key", 1, schema.Avro, idKey) + "\x0e"
	f.wantKeys("[<nil> <nil>]", avro, `{"id":7}`) // below the feature level
	f.DecodeKeys = true
	f.wantKeys("[<nil> <nil>]", "a", prefix(9)+"\x0e")
	if table.KeyField(f.Schema) != 0 {
		t.Error("the table has the column too early")
	}
	f.wantKeys(`[<nil> {"id":7} {"id":8} <nil>]`, "a", avro, `{ "id": 8 }`, prefix(9)+"\x0e")
}

func TestKeysWaitForTheRegistry(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.DecodeKeys, f.catchUpErr = true, errors.New("away")
	c := f.open()
	err := c.Add(t.Context(), everything, batchOfKeys(f.register("orders-key", 1, schema.Avro, idKey)+"\x0e"))
	if !errors.Is(err, f.catchUpErr) {
		t.Errorf("a key is converted without its schema: %v", err)
	}
}

func TestKeysDiscloseNoSchemaOfOtherTopics(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.DecodeKeys, f.Readable = true, func(subject string) bool { return subject == "open-key" }
	f.wantKeys(`[{"id":7} {"id":7} <nil>]`, f.register("orders-key", 1, schema.Avro, idKey)+"\x0e",
		f.register("open-key", 2, schema.Avro, idKey)+"\x0e", f.register("secret-key", 3, schema.Avro, idKey)+"\x0e")
}
