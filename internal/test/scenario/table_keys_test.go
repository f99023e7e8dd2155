package scenario

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/admin/erase"
	"varve/internal/cli/connect"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table"
	"varve/internal/test/testenv"
)

// A keyEncoding makes a record whose key is a struct with an id.
type keyEncoding func(id int, value []byte) *kgo.Record

func connectKey(typ string) keyEncoding {
	return func(id int, value []byte) *kgo.Record {
		return &kgo.Record{Value: value, Key: fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"type":%q,`+
			`"optional":false,"field":"id"}],"optional":false},"payload":{"id":%d}}`, typ, id)}
	}
}

func avroKey(schemaID int32, inHeader bool) keyEncoding {
	frame := serde.AppendFrame(nil, serde.ID{Number: schemaID}, schema.Avro, nil)
	return func(id int, value []byte) *kgo.Record {
		if inHeader {
			return &kgo.Record{Key: binary.AppendVarint(nil, int64(id)), Value: value,
				Headers: []kgo.RecordHeader{{Key: serde.Key.Header(), Value: frame}, {Key: "other"}}}
		}
		return &kgo.Record{Key: binary.AppendVarint(slices.Clone(frame), int64(id)), Value: value}
	}
}

func (c *tableCluster) registerKey(typ string) int32 {
	return c.registerKeyAs(tableTopic+"-key", "Key", typ)
}

func (c *tableCluster) registerKeyAs(subject, name, typ string) int32 {
	c.t.Helper()
	registry, err := (&connect.Flags{Brokers: c.broker.Addr}).Registry(c.t.Context(), nil)
	c.check(err)
	defer registry.Close()
	text := fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"id","type":%q}]}`, name, typ)
	entry, err := registry.Register(c.t.Context(), subject,
		catalog.Request{Content: catalog.Content{Type: schema.Avro, Text: text}})
	c.check(err)
	return entry.ID
}

// writeIDs commits a file with a record for each id. The empty value makes tombstones.
func (c *tableCluster) writeIDs(encode keyEncoding, value string, ids ...int) {
	c.t.Helper()
	var records []*kgo.Record
	for _, id := range ids {
		var data []byte
		if value != "" {
			data = fmt.Append(nil, value, id)
		}
		records = append(records, encode(id, data))
	}
	c.check(c.client.ProduceSync(c.t.Context(), records...).FirstErr())
	c.Update(c.t, c.broker.Jobs)
}

func (c *tableCluster) wantColumn(name, want string) {
	c.t.Helper()
	var values []string
	for _, row := range c.Rows(c.t) {
		values = append(values, fmt.Sprint(row[name]))
	}
	slices.Sort(values)
	if strings.Join(values, " ") != want {
		c.t.Fatalf("column %s has %s, want %s", name, values, want)
	}
}

func TestAWidenedKeyKeepsItsRow(t *testing.T) {
	c := startLatestTable(t)
	narrow, wide := c.registerKey("int"), c.registerKey("long")
	for _, step := range []struct {
		first         int
		before, after keyEncoding
	}{{0, connectKey("int32"), connectKey("int64")}, {3, avroKey(narrow, false), avroKey(wide, false)},
		{6, avroKey(narrow, false), avroKey(wide, true)}} {
		c.writeIDs(step.before, "old", step.first, step.first+1, step.first+2)
		c.writeIDs(step.after, "new", step.first)
		c.writeIDs(step.after, "", step.first+1)
	}
	c.wantColumn("value", "new0 new3 new6 old2 old5 old8")
	c.wantColumn(table.KeyColumn, `{"id":0} {"id":2} {"id":3} {"id":5} {"id":6} {"id":8}`)
}

// Rows that were converted before their schema was registered have no decoded key.
func TestALateSchemaGivesNoKeyASecondRow(t *testing.T) {
	c := startLatestTable(t)
	c.writeIDs(avroKey(1, false), "old", 1, 2)
	c.writeIDs(avroKey(1, true), "old", 3, 4)
	c.writeIDs(avroKey(c.registerKey("int"), false), "new", 1, 3)
	c.wantColumn("value", "new1 new3 old2 old4")
}

func TestATableOfAnEarlierLevelHeals(t *testing.T) {
	c := startLatestTable(t)
	setLevel := func(level string) {
		c.broker.Stop(t)
		c.sql.Exec(t, `UPDATE broker_config SET value = $1 WHERE name = 'varve.version'`, level)
		c.broker.Start(t)
	}

	setLevel("4")
	c.writeIDs(connectKey("int32"), "old", 1, 2, 3, 4)
	c.writeIDs(connectKey("int64"), "new", 1)
	c.writeIDs(connectKey("int64"), "", 2)
	c.wantColumn("value", "new1 old1 old2 old3 old4")

	setLevel("5")
	c.writeIDs(connectKey("int64"), "new", 3)
	c.wantColumn("value", "new1 new3 old4")
	c.writeIDs(connectKey("int64"), "new", 4)
	c.wantColumn("value", "new1 new3 new4")
}

func (c *tableCluster) eraseDecoded(key string) *erase.Receipt {
	c.t.Helper()
	service := admin.Service{Store: c.store, Config: c.settings}
	started, err := service.Erase(c.t.Context(), admin.Superuser{},
		erase.Request{Topic: tableTopic, Keys: [][]byte{[]byte(key)}, DecodeKeys: true}, nil)
	c.check(err)
	return c.await(started.ID, "")
}

func TestEraseByADecodedKeyThatOnlyTheTableHas(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.set("cleanup.policy=compact", "remote.storage.enable=false", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	id := c.registerKey("int")
	for _, encode := range []keyEncoding{connectKey("int32"), avroKey(id, false), avroKey(id, true)} {
		c.writeIDs(encode, erasedText, 7)
		c.writeIDs(encode, "kept", 7, 8)
	}
	c.compactLog(0)
	c.Update(t, c.broker.Jobs)
	if log := c.varve("topic consume orders -o :end -f %v"); strings.Contains(log, erasedText) {
		t.Fatal("the log still has ", log)
	}

	r := c.eraseDecoded(`{"id": 7}`)
	if left := c.holders(erasedText); !r.Complete || !r.DecodedKeys || left != nil {
		t.Errorf("the key is in %q, and the receipt is %+v", left, r)
	}
	c.wantColumn("value", "kept8 kept8 kept8 last")
	if log := c.varve("topic consume orders -o :end -f %v"); log != "kept8kept8kept8last" {
		t.Error("the log has ", log)
	}
}

// Compaction compares bytes, so the log keeps the value when the tombstone of the other encoding has gone.
func TestARebuildKeepsAWidenedKeyDeleted(t *testing.T) {
	c := startLatestTable(t)
	c.writeIDs(connectKey("int32"), "old", 1, 2)
	c.writeIDs(connectKey("int64"), "", 1)
	c.expireTombstones(0)

	before := c.latest()
	c.varve("table rebuild orders --latest --no-confirm")
	c.awaitRebuild(before)
	c.wantColumn(table.KeyColumn, `<nil> {"id":2}`) // with the key "last"
}

func TestAnErasureTakesNoKeyOfAnotherType(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.writeIDs(avroKey(c.registerKeyAs("Customer", "Customer", "int"), false), "customer", 7)
	c.writeIDs(avroKey(c.registerKeyAs("Order", "Order", "int"), false), "order", 7)
	erase := func(key string, complete bool, left string) {
		t.Helper()
		r := c.eraseDecoded(key)
		if log := c.varve("topic consume orders -o :end -f %v"); r.Complete != complete || log != left {
			t.Fatalf("after %q the log has %q, and the receipt is %+v", key, log, r)
		}
	}

	erase(`{"id":8}`, true, "customer7order7")
	erase(`{"id":7}`, false, "customer7order7")
	c.wantColumn("value", "customer7 order7")

	c.registerKeyAs(tableTopic+"-key", "Customer", "int")
	erase(`{"id":7}`, false, "order7")
	c.writeIDs(connectKey("int32"), "kept", 9)
	erase("\x00\x00\x00\x00\x02\x0e", true, "kept9")
}

// Keys of eight bytes decode only by the topic's own subject, which is not named after its hidden name.
func TestAnErasureInADeletedTopicBringsNoKeyBack(t *testing.T) {
	const eightBytes = 10000
	c := startLatestTable(t)
	c.check(c.client.ProduceSync(t.Context(),
		&kgo.Record{Key: []byte(erasedText), Value: []byte(erasedText)}).FirstErr())
	c.writeIDs(avroKey(1, false), "old", 1, eightBytes)
	c.registerKey("int")
	c.writeIDs(avroKey(c.registerKey("long"), false), "", eightBytes)

	c.varve("topic delete orders --no-confirm")
	c.finish(c.ask(false))
	c.varve("topic restore orders")
	c.wantColumn("value", "old1")
}
