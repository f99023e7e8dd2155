package scenario

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// startLatestTable returns a cluster whose topic has a latest-value table, and is compacted on the disk at each
// request.
func startLatestTable(t *testing.T) *tableCluster {
	testenv.CI(t)
	c := startTableCluster(t, false)
	c.set("cleanup.policy=compact", "remote.storage.enable=false", "segment.ms=1", "min.cleanable.dirty.ratio=0",
		"delete.retention.ms=0", config.TableLatest+"=true")
	c.Latest = true
	c.Update(t, c.broker.Jobs)
	return c
}

// remove writes tombstones.
func (c *tableCluster) remove(partition int32, keys ...string) {
	var records []*kgo.Record
	for _, key := range keys {
		records = append(records, &kgo.Record{Partition: partition, Key: []byte(key)})
	}
	c.check(c.client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// compactLog writes the key "last" to a partition, compacts it, and returns how many tombstones are left.
func (c *tableCluster) compactLog(partition int32) (tombstones int) {
	last := &kgo.Record{Partition: partition, Key: []byte("last"), Value: []byte("last")}
	c.check(c.client.ProduceSync(c.t.Context(), last).FirstErr())
	c.run("compaction")

	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{tableTopic: {partition: kgo.NewOffset().AtStart()}}))
	c.check(err)
	defer consumer.Close()
	for offset := int64(-1); offset < last.Offset; {
		fetches := consumer.PollFetches(c.t.Context())
		c.check(fetches.Err())
		for _, r := range fetches.Records() {
			offset = r.Offset
			if r.Value == nil {
				tombstones++
			}
		}
	}
	return tombstones
}

func (c *tableCluster) expireTombstones(partition int32) {
	testwait.Until(c.t, time.Minute, "compaction", func() bool { return c.compactLog(partition) == 0 })
}

func (c *tableCluster) wantKeys(want string) {
	c.t.Helper()
	c.Update(c.t, c.broker.Jobs)
	var keys []string
	for _, row := range c.Rows(c.t) {
		keys = append(keys, fmt.Sprintf("%s", row["kafka_key"]))
	}
	slices.Sort(keys)
	if strings.Join(keys, " ") != want {
		c.t.Fatalf("the table has %v, want %s", keys, want)
	}
}

func (c *tableCluster) latest() table.Table {
	t, err := c.Store.Get(c.t.Context(), c.Ref())
	c.check(err)
	return t
}

func (c *tableCluster) awaitRebuild(of table.Table) {
	c.t.Helper()
	c.work(func() bool { return c.latest().ID != of.ID })
}

// startMovedTable returns a table in which only expired tombstones of partition 1 hide two values of partition 0.
// Its first file has the values, and its second the tombstones.
func startMovedTable(t *testing.T) *tableCluster {
	c := startLatestTable(t)
	c.add(0, "deleted", "kept", erasedText)
	c.remove(1, "deleted", erasedText)
	c.wantKeys("kept")
	c.expireTombstones(1)
	c.wantKeys("kept last")
	return c
}

func TestCompactionKeepsTombstonesForTheTable(t *testing.T) {
	c := startLatestTable(t)
	c.add(0, "deleted", "kept")
	c.remove(0, "deleted")
	for range 10 {
		if n := c.compactLog(0); n != 1 {
			t.Fatalf("the log has %d tombstones", n)
		}
	}
	c.wantKeys("kept last")
	c.expireTombstones(0)
}

func TestARebuildBringsNoDeletedKeyBack(t *testing.T) {
	c := startMovedTable(t)
	before := c.latest()
	c.varve("table rebuild orders --no-confirm --latest")
	c.awaitRebuild(before)
	c.wantKeys("kept last")

	before = c.latest() // what was inherited is passed on
	c.set(config.TableInfer + "=true")
	c.awaitRebuild(before)
	c.wantKeys("kept last")

	c.finish(c.ask(false))
	c.wantKeys("kept last")
}

func TestARepairBringsNoDeletedKeyBack(t *testing.T) {
	for name, discard := range map[string]func(*tableCluster){
		"lost file": func(c *tableCluster) {
			c.check(c.Bucket.Delete(c.t.Context(), c.files(table.Live)[:1]))
			c.run("table-check")
		},
		"restore": func(c *tableCluster) {
			c.check(c.store.ReconcileTable(c.t.Context(), c.latest(), c.files(table.Live)[:1]))
		},
		"unclean election": func(c *tableCluster) {
			c.check(c.Store.Discard(c.t.Context(), c.latest(), table.Discard{SetAside: true, Grace: time.Hour,
				Ranges: []table.Range{{Partition: 1, Start: 2, End: math.MaxInt64}}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startMovedTable(t)
			discard(c)
			if !c.latest().Building {
				t.Fatal("the table is not converted again")
			}
			c.wantKeys("kept last")
		})
	}
}

// Release 0.4.0 sets a file aside with all its ranges, and without a mark.
func TestOnlyMarkedFilesPassTombstonesOn(t *testing.T) {
	for retired, deleted := range map[string][]string{"retired": nil, "NULL": {"deleted"}} {
		t.Run(retired, func(t *testing.T) {
			c := startMovedTable(t)
			c.check(c.Store.Discard(t.Context(), c.latest(), table.Discard{SetAside: true, Grace: time.Hour,
				Ranges: []table.Range{{Partition: 1, Start: 1, End: math.MaxInt64}}}))
			c.sql.Exec(t, `UPDATE iceberg_object SET retired = `+retired+` WHERE state = 5 AND retired <> 0`)
			want := append([]string{"kept", "last", erasedText}, deleted...)
			slices.Sort(want)
			c.wantKeys(strings.Join(want, " "))
		})
	}
}

func TestErasureCoversTheFilesOfARepair(t *testing.T) {
	c := startMovedTable(t)
	c.check(c.Store.Discard(t.Context(), c.latest(), table.Discard{Keys: c.files(table.Live)[:1]}))
	c.finish(c.ask(false))
	c.wantKeys("kept last")
}

func TestARepairSaysThatTombstonesAreLost(t *testing.T) {
	c := startMovedTable(t)
	files := c.files(table.Live)
	c.check(c.Store.Discard(t.Context(), c.latest(), table.Discard{Keys: files[2:]}))
	c.check(c.Bucket.Delete(t.Context(), files[1:2])) // after it was set aside
	c.Update(t, c.broker.Jobs)

	before := c.latest()
	c.varve("table rebuild orders --no-confirm --latest")
	c.awaitRebuild(before)
	before = c.latest()
	out := c.varve("table describe orders --latest")
	if !strings.Contains(out, "deleted keys may be back") {
		t.Fatal(out)
	}
	c.varve(strings.Join(testcli.Advice(t, out, "table rebuild"), " ") + " --no-confirm")
	c.awaitRebuild(before)
	if info := c.describe(); info.State != admin.TableReady || len(info.Errors)+len(info.SetAside) > 0 {
		t.Errorf("%+v", info)
	}
}

func TestObsoleteTombstonesGo(t *testing.T) {
	c := startLatestTable(t)
	var keys []string
	for i := range 1500 {
		keys = append(keys, fmt.Sprint(i))
	}
	c.add(0, "kept", "moved")
	c.writeIDs(connectKey("int32"), "old", 1)
	c.writeIDs(connectKey("int64"), "", 1)
	c.add(1, keys...)
	c.remove(1, append(keys, "moved")...)
	c.wantKeys("kept")
	wantStored := func(want int) {
		t.Helper()
		c.run("table-merge", "table-merge", "table-merge")
		if got := testpg.Value[int](t, c.sql, `SELECT row_count FROM iceberg_count`); got != want {
			t.Fatalf("the files have %d rows, want %d", got, want)
		}
	}
	wantStored(3005) // they are too young

	c.sql.Exec(t, `UPDATE iceberg_object SET changed_at = changed_at - interval '2 minutes'`)
	wantStored(5) // the three values, and the tombstones that hide two
	c.wantKeys("kept")

	c.expireTombstones(0)
	c.expireTombstones(1)
	before := c.latest()
	c.varve("table rebuild orders --no-confirm --latest")
	c.awaitRebuild(before)
	c.wantKeys("kept last")
}
