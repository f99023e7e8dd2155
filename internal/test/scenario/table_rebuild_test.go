package scenario

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/cli"
	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// startJSONTable returns a cluster whose topic is compacted, and has a table with inference.
func startJSONTable(t *testing.T, more ...string) *tableCluster {
	c := startTableCluster(t, false)
	c.set(append(more, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0",
		config.TableInfer+"=true")...)
	c.enable(true)
	return c
}

func (c *tableCluster) try(args ...string) (out string, status int) {
	var said bytes.Buffer
	status = cli.Run(c.t.Context(), append(args, "--brokers", c.broker.Addr),
		cli.Env{Stdin: &bytes.Buffer{}, Stdout: &said, Stderr: &said})
	return said.String(), status
}

func (c *tableCluster) varve(command string) string {
	c.t.Helper()
	out, status := c.try(strings.Fields(command)...)
	if status != 0 {
		c.t.Fatalf("varve %s: %s", command, out)
	}
	return out
}

func (c *tableCluster) set(settings ...string) {
	c.t.Helper()
	c.varve("topic alter-config orders --set " + strings.Join(settings, " --set "))
}

func (c *tableCluster) describe() *admin.TableInfo {
	service := admin.Service{Store: c.store, Config: c.settings}
	info, err := service.DescribeTable(c.t.Context(), admin.Superuser{},
		admin.TableRequest{Topic: tableTopic, Latest: c.Latest}, nil)
	c.check(err)
	return info
}

// write produces n records with that many keys.
func (c *tableCluster) write(n, keys int, value string) {
	var records []*kgo.Record
	for i := range n {
		records = append(records, kgo.KeyStringRecord(fmt.Sprint(i%keys), value))
	}
	c.check(c.client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// wantSum checks what an engine gets for count(price) and sum(price).
func (c *tableCluster) wantSum(count int, sum float64) {
	c.t.Helper()
	for _, row := range c.Rows(c.t) {
		if price, err := strconv.ParseFloat(fmt.Sprint(row["price"]), 64); err == nil {
			count, sum = count-1, sum-price
		}
	}
	if count != 0 || sum != 0 {
		c.t.Fatalf("%d prices are missing, and %v of their sum", count, sum)
	}
}

// work runs the jobs of tables until done, which it asks after each.
func (c *tableCluster) work(done func() bool) {
	c.t.Helper()
	for i := 0; !done(); i++ {
		if c.run("table-" + []string{"commit", "fresh", "history", "rebuild"}[i%4]); i > 1000 {
			c.t.Fatalf("the table stays at %+v", c.describe())
		}
	}
}

// startCompactedTable returns a table with 1,000 prices of which the log has 20, and a row of erasedText.
func startCompactedTable(t *testing.T) *tableCluster {
	c := startJSONTable(t)
	c.write(1000, 20, `{"price":1}`)
	c.Update(t, c.broker.Jobs)
	c.check(c.client.ProduceSync(t.Context(), kgo.KeyStringRecord(erasedText, `{"`+erasedText+`":1}`)).FirstErr())
	c.Update(t, c.broker.Jobs)
	testwait.Until(t, time.Minute, "compaction", func() bool {
		c.built.Compact(t)
		return c.firstOffset() == 980
	})
	return c
}

// firstOffset returns that of the first record which a consumer gets.
func (c *tableCluster) firstOffset() int64 {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr), kgo.ConsumeTopics(tableTopic))
	c.check(err)
	defer consumer.Close()
	fetches := consumer.PollRecords(c.t.Context(), 1)
	c.check(fetches.Err())
	return fetches.Records()[0].Offset
}

func TestEraseKeepsTheHistoryOfOtherKeys(t *testing.T) {
	testenv.CI(t)
	c := startCompactedTable(t)
	c.finish(c.ask(false))
	c.wantSum(1000, 1000)
}

func TestRebuildAsksBeforeItDropsRows(t *testing.T) {
	testenv.CI(t)
	c := startCompactedTable(t)
	waits := func() bool {
		c.wantSum(1000, 1000)
		r := c.describe().Rebuild
		return r != nil && r.LackingRows == 980
	}
	ready := func() bool { return c.describe().State == admin.TableReady }
	c.set(config.TableInfer + "=false")
	c.work(waits)
	c.set(config.TableInfer + "=true")
	c.work(ready)

	c.varve("table rebuild orders --no-confirm")
	c.varve("table rebuild orders --no-confirm --cancel --wait")
	c.varve("table rebuild orders --no-confirm --drop-rows 979")
	c.work(waits)
	out, status := c.try("table", "describe", tableTopic, "--wait")
	if status == 0 || !strings.Contains(out, "-rows 980") {
		t.Errorf("status %d: %s", status, out)
	}
	c.finish(c.ask(false)) // in both tables
	c.varve(strings.Join(testcli.Advice(t, out, "table rebuild"), " "))
	c.work(ready)
	c.wantSum(20, 20)
}

func TestRebuildIsInvisible(t *testing.T) {
	c := startJSONTable(t)
	for range 3 { // more than a new table's first file takes
		c.write(1, 1, fmt.Sprintf(`{"price":1,"text":"%x"}`, tableNoise(400_000)))
	}
	before, rows := c.Update(t, c.broker.Jobs), 3
	c.varve("table rebuild orders --no-confirm")
	c.work(func() bool {
		c.write(1, 1, `{"price":1}`)
		earlier := rows
		if rows = len(c.Rows(t)); rows < earlier {
			t.Fatalf("%d rows after %d", rows, earlier)
		}
		return c.table().ID != before.ID
	})
	if after := c.table(); after.UUID != before.UUID || after.Sequence <= before.Sequence {
		t.Errorf("engines see %+v after %+v", after, before.Table)
	}
}

func tableNoise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func TestWideningIsInvisible(t *testing.T) {
	testenv.CI(t)
	c := startJSONTable(t, "varve.table.snapshot.retention.ms=0")
	c.write(1, 1, `{"price":10,"none":{}}`)
	c.Update(t, c.broker.Jobs)
	c.write(100, 1, `{"price":24.5}`)
	c.run("table-fresh", "table-fresh", "table-commit")
	c.sql.Exec(t, `UPDATE iceberg_object SET delete_at = now() WHERE state = 4`)
	c.run("table-sweep")
	if c.wantSum(1, 10); c.describe().State != admin.TableWidening || c.describe().Lag != nil {
		t.Errorf("%+v", c.describe())
	}
	c.run("table-rebuild")
	if c.wantSum(101, 2460); *c.describe().RestRows != 1 {
		t.Errorf("%d rows with kafka_rest", *c.describe().RestRows)
	}
}

func TestMergesSort(t *testing.T) {
	testenv.CI(t)
	c := startJSONTable(t, config.TableSortOrder+"=price,typo")
	for i := range 10 {
		c.write(1, 1, fmt.Sprintf(`{"price":%d}`, i*7%10))
		c.Update(t, c.broker.Jobs)
	}
	c.run("table-merge")
	for i, row := range c.Rows(t) {
		if row["price"] != int64(i) {
			t.Errorf("row %d has %v", i, row["price"])
		}
	}
	if c.wantSum(10, 45); !strings.Contains(c.varve("table describe orders"), `"typo" is no column`) {
		t.Error("the unknown column is not reported")
	}
}

func TestLatestTableDropsSupersededRows(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, false)
	setting := config.TableLatest + "=true"
	if out, _ := c.try("topic", "alter-config", tableTopic, "--set", setting); !strings.Contains(out, "would lose") {
		t.Errorf("with a retention: %s", out)
	}
	c.write(12_000, 20, `{"price":1}`)
	c.set(setting, "retention.ms=-1", config.TableInfer+"=true")
	c.Latest = true
	c.Update(t, c.broker.Jobs)
	c.run("table-merge")
	c.write(5, 5, `{"price":2}`)
	status := c.Update(t, c.broker.Jobs)
	stored := testpg.Value[int](t, c.sql, `SELECT row_count FROM iceberg_count`)
	if c.wantSum(20, 25); status.Rows != 20 || stored != 25 {
		t.Errorf("%d rows, of %d in files", status.Rows, stored)
	}

	c.check(c.Store.Discard(t.Context(), status.Table, table.Discard{Keys: c.files(table.Live)[1:]}))
	if c.run("table-commit"); c.describe().State != admin.TableCreating {
		t.Errorf("without its newest file, the table is %s", c.describe().State)
	}
	c.Update(t, c.broker.Jobs)
	c.wantSum(20, 25)
}
