package scenario

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/admin/erase"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
	"varve/tiering/buckettest"
)

// erasedText is the key that is erased. It is the greatest, and short, so bounds have all of it.
const erasedText = "zelda-z"

// ask begins an erasure, and sets its ends.
func (c *tableCluster) ask(dryRun bool) uuid.UUID {
	id, _, err := c.store.AskErasure(c.t.Context(),
		postgres.ErasureRequest{Topic: c.Topic, Keys: [][]byte{[]byte(erasedText)}, DryRun: dryRun})
	c.check(err)
	c.run("erase-poll")
	return id
}

// await runs the eraser and other jobs until the erasure waits for what. Empty: until it ends.
func (c *tableCluster) await(id uuid.UUID, what string, others ...func()) (receipt *erase.Receipt) {
	c.t.Helper()
	service := admin.Service{Store: c.store, Config: c.settings}
	c.check(testwait.Retry(30*time.Second, time.Millisecond, func() error {
		for _, f := range others {
			f()
		}
		c.run("erase-poll", "erase")
		status, err := service.ErasureStatus(c.t.Context(), admin.Superuser{},
			erase.StatusRequest{Ref: erase.Ref{Topic: tableTopic, ID: id.String()}}, nil)
		c.check(err)
		receipt = status.Receipt
		if (what == "") != (receipt.DoneAt != nil) || !strings.Contains(fmt.Sprint(status.WaitingFor), what) {
			return fmt.Errorf("round %d waits for %q", status.Round, status.WaitingFor)
		}
		return nil
	}))
	return receipt
}

// finish ends an erasure, after which nothing in the bucket may have the key.
func (c *tableCluster) finish(id uuid.UUID) *erase.Receipt {
	c.t.Helper()
	r := c.await(id, "")
	if left := c.holders(erasedText); !r.Complete || left != nil {
		c.t.Fatalf("the key is in %q, and the receipt is %+v", left, r)
	}
	return r
}

// TestEraseReachesEveryObject has the key in live, staged, retired and unnamed files, and in those of a dropped table
// and of a rebuilt one, some of which are only versions by now.
func TestEraseReachesEveryObject(t *testing.T) {
	c := startTableCluster(t, true)
	c.add(0, erasedText, "a")
	c.enable(false)
	c.run("table-sweep")
	c.enable(true)
	c.add(0, erasedText, "b")
	c.check(c.Store.Reset(t.Context(), c.table(), time.Hour))
	c.add(1, "c", erasedText)
	c.put(table.TopicPrefix(c.Topic)+uuid.NewString()+"/data/unnamed.parquet", c.get(c.files(table.Live)[0]))
	c.deleteRecords(1)
	c.run("table-retention")
	c.produce(1, erasedText)
	c.run("table-fresh")

	before := c.holders(erasedText)
	if !slices.ContainsFunc(before, table.IsMetadata) {
		t.Fatalf("no manifest has the key: %q", before)
	}
	dry := c.await(c.ask(true), "")
	if dry.Table != "topics.orders" || !strings.Contains(fmt.Sprint(dry.Places), c.files(table.Staged)[0]) ||
		!slices.Equal(c.holders(erasedText), before) {
		t.Fatalf("the dry run says %+v", dry)
	}

	c.finish(c.ask(false))
	c.run("table-retention")
	c.wantRows("0/1:a 0/3:b 1/0:c")
}

func TestEraseInUnusualTables(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for name, change := range map[string]func(*tableCluster){
		"missing file": func(c *tableCluster) { c.check(c.Bucket.Delete(c.t.Context(), c.files(table.Live))) },
		"damaged file": func(c *tableCluster) { c.put(c.files(table.Live)[0], []byte(erasedText)) },
		"dropped":      func(c *tableCluster) { c.enable(false) },
		"forgotten by Postgres": func(c *tableCluster) {
			c.enable(false)
			file := c.files(table.Doomed)[0]
			c.sql.Exec(c.t, `DELETE FROM iceberg_object`)
			if dry := c.await(c.ask(true), ""); dry.Table == "" || !strings.Contains(fmt.Sprint(dry.Places), file) {
				c.t.Errorf("the dry run says %+v", dry)
			}
		},
		"dropped and archived": func(c *tableCluster) {
			c.enable(false)
			c.hook.Store(new(func(r *http.Request) *buckettest.Answer {
				if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, ".parquet") {
					return &buckettest.Answer{Status: http.StatusForbidden, Code: "InvalidObjectState"}
				}
				return nil
			}))
		},
		"deleted topic": func(c *tableCluster) {
			_, err := kadm.NewClient(c.client).DeleteTopic(c.t.Context(), tableTopic)
			c.check(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startTableCluster(t, true)
			c.add(0, erasedText, "a")
			change(c)
			c.finish(c.ask(false))
		})
	}
}

func TestEraseKeepsOtherRowsOfSetAsideFiles(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.add(0, "bystander", erasedText)
	c.check(c.Store.Discard(t.Context(), c.table(),
		table.Discard{Keys: c.files(table.Live), SetAside: true, Grace: time.Hour}))
	c.finish(c.ask(false))
	if aside := c.files(table.SetAside); len(aside) != 1 || !slices.Contains(c.holders("bystander"), aside[0]) {
		t.Errorf("set aside: %q", aside)
	}
}

// TestEraseEndsOnABusyTable, which is enabled after the request, and whose broker restarts. Later records stay.
func TestEraseEndsOnABusyTable(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, false)
	c.produce(0, erasedText, "a")
	id := c.ask(false)
	c.enable(true)
	c.add(0, erasedText)
	c.run("erase")
	c.broker.Stop(t)
	c.broker.Start(t)

	later := 1
	r := c.await(id, "", func() {
		for range 3 {
			c.add(1, erasedText)
			c.run("table-merge")
			later++
		}
	})
	if rows := c.rows(); !r.Complete || !strings.HasPrefix(rows, "0/1:a 0/2:") ||
		strings.Count(rows, erasedText) != later {
		t.Errorf("the table has %s, and the receipt is %+v", rows, r)
	}
}

// hold starts a job, and returns when that uploads a data file. resume lets it go on, and waits for its end.
func (c *tableCluster) hold(job string) (resume func()) {
	arrived, held := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	c.t.Cleanup(release)
	c.hook.Store(new(func(r *http.Request) *buckettest.Answer {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".parquet") {
			c.hook.Store(new(buckettest.Forbids()))
			close(arrived)
			<-held
		}
		return nil
	}))
	var running sync.WaitGroup
	running.Go(func() { _ = c.broker.Jobs.RunOnce(job) })
	<-arrived
	return func() {
		release()
		running.Wait()
	}
}

// tempFiles counts the broker's open temporary files. They have no names, so only Linux shows them.
func (c *tableCluster) tempFiles() (n int) {
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		path, _ := os.Readlink(link)
		if strings.HasPrefix(path, c.settings.LogDirs[0]) && strings.HasSuffix(path, ".tmp (deleted)") {
			n++
		}
	}
	return n
}

func TestEraseWaitsForWorkUnderWay(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for _, job := range []string{"table-fresh", "table-merge"} {
		t.Run(job, func(t *testing.T) {
			c := startTableCluster(t, true)
			c.add(0, "a")
			for range 9 {
				c.add(0, erasedText)
			}
			c.produce(0, erasedText)
			resume := c.hold(job)
			if runtime.GOOS == "linux" && job == "table-merge" && c.tempFiles() == 0 {
				t.Error("the merge has no temporary file")
			}

			id := c.ask(false)
			c.await(id, "a conversion or a merge")
			resume()
			c.sql.Exec(t, `UPDATE iceberg_object SET delete_at = now() WHERE state = 0`) // if the PUT was interrupted
			if c.finish(id); c.tempFiles() > 0 {
				t.Error("temporary files are left")
			}
			c.wantRows("0/0:a")
		})
	}
}

// TestEraseFollowsRowsIntoAMergedFile: another committer replaces the file that the erasure is rewriting.
func TestEraseFollowsRowsIntoAMergedFile(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	for range 9 {
		c.add(0, "a", "a")
	}
	rows := c.rows()
	c.add(1, "b", erasedText)
	id := c.ask(false)
	resume := c.hold("erase")
	if c.run("table-merge"); len(c.files(table.Live)) != 1 {
		t.Error("nothing was merged")
	}
	resume()
	c.finish(id)
	c.wantRows(rows + " 1/0:b")
}

func TestEraseRemovesInferredNames(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	const common = `{"n":1,"list":[{"x":1}],"null":null,"empty":[],"none":{}}`
	for name, value := range map[string]string{"none": common, "top": `{"` + erasedText + `":1}`,
		"nested": `{"list":[{"` + erasedText + `":1}]}`, "dropped": `{"` + erasedText + `":1}`} {
		t.Run(name, func(t *testing.T) {
			c := startTableCluster(t, false)
			_, err := kadm.NewClient(c.client).AlterTopicConfigs(t.Context(),
				[]kadm.AlterConfig{{Name: config.TableInfer, Value: new("true")}}, tableTopic)
			c.check(err)
			c.enable(true)
			for _, r := range []*kgo.Record{kgo.KeyStringRecord(erasedText, value), kgo.KeyStringRecord("a", common)} {
				c.check(c.client.ProduceSync(t.Context(), r).FirstErr())
				c.Update(t, c.broker.Jobs)
			}
			before := c.table()
			c.await(c.ask(true), "")
			if strings.Contains(fmt.Sprint(c.table().Schema), erasedText) == (name == "none") {
				t.Fatalf("after a dry run the columns are %v", c.table().Schema)
			}

			c.enable(name != "dropped")
			c.finish(c.ask(false))
			c.enable(true)
			c.wantRows("0/1:a")
			for i, restored := range []table.Table{before, c.table()} {
				covered, err := commit.ApplyTombstones(t.Context(), c.Bucket, &restored)
				if c.check(err); covered != (i == 0 && name != "none") ||
					strings.Contains(fmt.Sprint(restored.Schema), erasedText) {
					t.Errorf("backup %d is restored with %v; covered: %t", i, restored.Schema, covered)
				}
			}
		})
	}
}

// TestEraseWaitsForALateUpload of a broker that was killed or paused, and fences that broker.
func TestEraseWaitsForALateUpload(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.add(0, erasedText, "a")
	before, data := c.table(), c.get(c.files(table.Live)[0])
	late := before.Prefix() + "data/late.parquet"
	c.check(c.Store.Intend(t.Context(), before, time.Hour, late))

	id := c.ask(false)
	for range 5 {
		c.await(id, "the table still has 1 object")
	}
	if err := c.Store.Intend(t.Context(), before, time.Hour, late+"2"); !table.IsRefusal(err) {
		t.Errorf("earlier work may begin an upload: %v", err)
	}
	c.put(late, data)
	c.sql.Exec(t, `UPDATE iceberg_object SET delete_at = now() WHERE state = 0`)
	c.finish(id)
}

// TestEraseWaitsForATableThatFails, although all brokers have reported. Locked versions then leave it incomplete.
func TestEraseWaitsForATableThatFails(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.add(1, erasedText, "a")
	refuse := func(is func(*http.Request) bool) {
		c.hook.Store(new(func(r *http.Request) *buckettest.Answer {
			if is(r) {
				return &buckettest.Answer{Status: http.StatusForbidden, Code: "AccessDenied"}
			}
			return nil
		}))
	}
	refuse(func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, ".parquet") })
	id := c.ask(false)
	c.await(id, "AccessDenied")
	_, err := c.store.AdvanceErasure(t.Context(), id)
	c.check(err)
	if state, err := c.store.ErasureState(t.Context(), id); err != nil || state.Round != 1 {
		t.Fatalf("%+v, %v", state, err)
	}

	for _, locked := range []string{"/tables/", "/metadata/"} {
		refuse(func(r *http.Request) bool {
			return r.Method == http.MethodDelete && r.URL.Query().Has("versionId") &&
				strings.Contains(r.URL.Path, locked)
		})
		if r := c.await(c.ask(false), ""); r.Complete || !strings.Contains(fmt.Sprint(r.Left), "Object Lock") {
			t.Fatalf("with a lock on %s the receipt is %+v", locked, r)
		}
	}
	c.hook.Store(new(buckettest.Forbids()))
	c.finish(c.ask(false))
}

func TestEraseWithoutATableWaitsForNone(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, false)
	c.produce(0, erasedText)
	if r := c.finish(c.ask(false)); r.Table != "" {
		t.Errorf("the receipt is %+v", r)
	}
}
