package scenario

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	format "varve/internal/registry/schema"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// Each key is in a segment of its own, whose filter has none of the bytes that the user gives.
func TestFindAndEraseDecodedKeys(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, localConsole, "varve.registry.listen=127.0.0.1:0")
	c.create(fastUploads, "varve.tier.key.filters=true")
	schemas := schemaTopics{&testcli.CommandLine{Addr: c.addr}, t}
	id := []byte{4: byte(schemas.register("flights-key", format.Protobuf,
		`syntax = "proto3"; message Key { int64 id = 1; }`))}
	for i, r := range []*kgo.Record{
		{Key: []byte(`{"schema":{"type":"struct"},"payload":{"id":7}}`)},
		{Key: []byte(`{ "id": 7.0 }`)},
		{Key: slices.Concat(id, []byte{0, 8, 7})},
		{Key: []byte{8, 7}, Headers: []kgo.RecordHeader{{Key: "__key_schema_id", Value: id}}},
		{Key: []byte(`{"schema":{"type":"int32"},"payload":7}`)},
	} {
		r.Value = []byte(forgotten + ";")
		c.write(c.client, r)
		awaitTiered(t, c.client, int64(i+1))
	}
	c.produce(c.client, `{"id":"8"}`)
	awaitTiered(t, c.client, 6)

	for key, want := range map[string]int{`{"id":7}`: 4, `7`: 1, `{"id":8}`: 0,
		`{"id":7} --use-schema-registry=none`: 0} {
		if got := strings.Count(c.ask("topic consume flights -o :end -f %v -k "+key), ";"); got != want {
			t.Errorf("-k %s finds %d records, want %d", key, got, want)
		}
	}
	c.expect(true, `erase flights --dry-run --key-encoding raw --key {"id":7}`, "1 of 1 key", "byte for byte")
	c.expect(true, `erase flights --key {"id":7} --key {"id":7.00} --key 7`, "2 keys in", "every key matched")
	if left := c.holders(); left != nil {
		t.Errorf("the records are in %q", left)
	}
	c.expectRecords("flights", `5:{"id":"8"}`)

	c.produce(c.client, "\x00\x00\x00\x00\x63\x0e")
	c.expect(false, `erase flights --key {"id":7}`, "NOT COMPLETE", "import the schemas")

	c.sql.Exec(t, `UPDATE broker_config SET value = '4' WHERE name = 'varve.version'`)
	c.expect(false, `erase flights --dry-run --key {"id":7}`, "raise the feature level")
}
