//go:build e2e

package console

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// orders is how many records the topic of that name has, in two partitions.
const orders = 1200

// fromTheWindow is the number of the only order whose header does not say that it came by the web.
const fromTheWindow = 7

// notOnDisk finds a block of the tier map by its upper row: a page may have cached its segment.
const notOnDisk = ".lanes a:has(rect.none:first-child)"

// A shop is a cluster of two brokers with a topic whose history reaches into the bucket.
type shop struct {
	*browser
	cluster   *testcluster.Cluster
	bucket    string // its directory
	downloads string // the directory in which the browser saves files
	client    *kgo.Client
	admin     *kadm.Client
	times     []time.Time // of the orders
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func openShop(t *testing.T) *shop {
	// The browser starts last and so ends first: no open page outlives its broker.
	dir := t.TempDir()
	downloads := t.TempDir()
	cluster := testcluster.StartCluster(t, dir, 2, testcluster.Set("varve.console.local.enable", "true"),
		testcluster.Set("varve.registry.listen", "127.0.0.1:0"),
		testcluster.Disable("varve.tier.merge.max.bytes.per.second", "the segments stay as they are"))
	s := &shop{browser: startBrowser(t), cluster: cluster, bucket: filepath.Join(dir, "bucket"), downloads: downloads}
	s.root = "http://" + s.cluster.Broker(1).HTTP + "/console/"
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.cluster.Address(1)), kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(3000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.must(err)
	t.Cleanup(s.client.Close)
	s.admin = kadm.NewClient(s.client)

	// A topic with two replicas needs a broker that has heard of both.
	testwait.Until(t, patience, "each broker knows the other", s.knowEachOther)
	_, err = s.admin.CreateTopic(t.Context(), 2, 2, map[string]*string{"internal.segment.bytes": new("3000"),
		"local.retention.bytes": new("12000")}, "orders")
	s.must(err)
	created, err := s.admin.CreateTopics(t.Context(), 1, 2, nil, "payments", "clicks")
	s.must(errors.Join(err, created.Error()))
	_, err = s.admin.DeleteTopic(t.Context(), "clicks")
	s.must(err)

	// Orders come in waves, over the last hours.
	at := time.Now().Add(-4 * time.Hour).Truncate(time.Second).UTC()
	var records []*kgo.Record
	for i := range orders {
		at = at.Add(time.Duration(3+max(i%500-250, 250-i%500)/16) * time.Second)
		s.times = append(s.times, at)
		records = append(records, &kgo.Record{Partition: int32(i % 2), Timestamp: at,
			Key:     fmt.Appendf(nil, "customer-%d", i%37),
			Value:   fmt.Appendf(nil, `{"order":%d,"item":"teapot","cents":%d,"paid":true}`, i, 500+i*37%4000),
			Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}}})
	}
	records[fromTheWindow].Headers[0].Value = []byte("shop-window")
	s.must(s.client.ProduceSync(t.Context(), records...).FirstErr())

	ends := kadm.Offsets{}
	ends.AddOffset("orders", 0, orders/2, -1)
	ends.AddOffset("orders", 1, orders/2, -1)
	s.must(s.admin.CommitAllOffsets(t.Context(), "billing", ends))
	return s
}

// knowEachOther returns true if each broker tells clients of both.
func (s *shop) knowEachOther() bool {
	for id := 1; id <= 2; id++ {
		told, err := kmsg.NewPtrMetadataRequest().RequestWith(s.t.Context(), s.client.Broker(id))
		if err != nil || len(told.Brokers) < 2 {
			return false
		}
	}
	return true
}

// TestAPersonUsesTheConsole goes through a day's work on one cluster.
func TestAPersonUsesTheConsole(t *testing.T) {
	testenv.All(t)
	s := openShop(t)
	s.countWithoutReading()
	s.findARecordByTime()
	s.setAGroupBack()
	s.clickTheScrubber()
	s.dragTheScrubber()
	s.hoverOverSegments()
	s.searchByKeyboard()
	s.readTheTierMap()
	s.produceAndTail()
	s.seeWhoReads()
	s.exportAView()
	s.replayAView()
	s.filterGroupsByLag()

	for _, page := range []struct{ name, address, says string }{
		{"topics", "topics", "payments"}, {"partitions", "topics/orders/partitions", "600"},
		{"settings", "topics/orders/settings", "this topic"}, {"groups", "groups", "billing"},
		{"acls", "security?list=acls", "everybody may do everything"}, {"refusals", "refusals", "There are none"},
		{"deleted", "deleted", "varve topic restore clicks"}, {"cluster", "", "healthy"},
	} {
		s.reloadUntil(page.address, "main", page.says)
		s.look(page.name)
	}
	s.reloadUntil("cluster", "tr:has(meter):not(:has(.share))", s.cluster.LogDir(1))
	s.seeWhyAPartitionIsUnderReplicated()
}

func (s *shop) findARecordByTime() {
	s.open("topics")
	s.click(`a[href$="/orders"]`)
	s.fill(`[name=from]`, s.times[1000].Format(time.DateTime))
	s.follow(chromedp.KeyEvent(kb.Enter))
	s.see(".record", `"order":1000,`)

	s.see("#counted", "records")
	s.do(chromedp.Click(chromedp.CSS(".record summary")))
	s.look("messages")
	s.click(".record p a")
	s.see("#value", `"order": 1000,`)
	s.look("record")
}

func (s *shop) setAGroupBack() {
	s.open("topics/orders?from=" + s.times[1000].Format(time.RFC3339))
	s.click(`.pager a[href*="groups"]`)
	s.click(`td a`)
	s.see("#effect", "reads 200 records again")
	s.look("seek")

	s.click("#set")
	s.see("#lag", "200")
	offsets, err := s.admin.FetchOffsets(s.t.Context(), "billing")
	s.must(err)
	if at, _ := offsets.Lookup("orders", 1); at.At != 500 {
		s.t.Errorf("the group is at %d", at.At)
	}
	s.see("#fresh", "at most") // the history of the lag, which takes ten seconds to appear
	s.look("group")

	s.click("#undo")
	s.click("#set")
	s.await("after the undo, the lag is 0", `document.querySelector('#lag').textContent === '0'`)
}

func (s *shop) clickTheScrubber() {
	s.reloadUntil("topics/orders", "#counted", "1,200 records")

	// A click lands in the middle of the history.
	s.click(".bars input")
	shown, err := time.Parse("2006-01-02 15:04:05.000", s.text(".record time"))
	s.must(err)
	middle := s.times[0].Add(s.times[orders-1].Sub(s.times[0]) / 2)
	if shown.Sub(middle).Abs() > 15*time.Minute {
		s.t.Errorf("the replay begins at %v, and the middle is at %v", shown, middle)
	}

	s.see("#counted output", "From ")
	s.do(chromedp.Focus(chromedp.CSS(".bars input")), chromedp.KeyEvent(kb.Home))
	s.follow(chromedp.KeyEvent(kb.Enter))
	s.see(".record", `"order":0,`)
	s.see("#counted output", "From the start")
}

func (s *shop) readTheTierMap() {
	testwait.Until(s.t, patience, "a broker shows a cached segment", func() bool {
		s.open("topics/orders?from=start")
		return s.showsCachedSegment()
	})

	// The first segments of partition 0 go. That of partition 1 is reported as damaged.
	start := kadm.Offsets{}
	start.AddOffset("orders", 0, 100, -1)
	deleted, err := s.admin.DeleteRecords(s.t.Context(), start)
	s.must(errors.Join(err, deleted.Error()))
	testpg.Exec(s.t, s.cluster.Postgres.URL(), `INSERT INTO damaged_segment (segment_id, problem, refused)
		SELECT segment_id, 'an object is missing', 'no replica has it' FROM remote_segment
		WHERE partition = 1 AND state = 1 ORDER BY base_offset LIMIT 1`)

	// The map grows while the uploads go on.
	const ninthBlock = ".lanes a:nth-child(9)"
	s.reloadUntil("topics/orders/tier?partition=0", ninthBlock, "· in the bucket")
	s.reloadUntil("topics/orders/tier", "main", "· deleted, can be restored")
	s.see("main", "damaged in the bucket: an object is missing")
	s.see(".command", "varve topic restore orders --records")
	s.do(chromedp.Focus(chromedp.CSS(ninthBlock)))
	s.look("tier")
}

// showsCachedSegment looks at the tier map of both brokers: each caches what it reads as a leader.
func (s *shop) showsCachedSegment() bool {
	for _, b := range s.cluster.Brokers() {
		s.do(chromedp.Navigate("http://" + b.HTTP + "/console/topics/orders/tier"))
		if strings.Contains(s.text("main"), "B cached") {
			return true
		}
	}
	return false
}

// seeWhoReads looks at a group with a member, which is so far behind that only the bucket has its
// next record.
func (s *shop) seeWhoReads() {
	start := kadm.Offsets{}
	start.AddOffset("orders", 1, 0, -1)
	s.must(s.admin.CommitAllOffsets(s.t.Context(), "shipping", start))
	member, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Address(1)), kgo.ClientID("warehouse"),
		kgo.ConsumerGroup("shipping"), kgo.ConsumeTopics("payments"), kgo.DisableAutoCommit())
	s.must(err)
	defer member.Close()

	s.reloadUntil("group?name=shipping", ".figures", "Stable")
	s.reloadUntil("group?name=shipping", "table", "at least ")
	s.see("table", "warehouse")
	s.look("members")
}

func (s *shop) produceAndTail() {
	const hostile = `<img src=x onerror="throw 1"><script>throw 2</script>`
	s.open("topics/payments/produce")
	s.fill("[name=key]", "first")
	s.fill("[name=value]", hostile)
	s.look("produce")
	s.click("main button")
	s.see(".note", "The record is written")

	s.open("topics/payments")
	s.see(".record .value", hostile)
	s.do(chromedp.Click(chromedp.CSS("#live")))
	newest := &kgo.Record{Topic: "payments", Value: []byte("new" + hostile)}
	s.must(s.client.ProduceSync(s.t.Context(), newest).FirstErr())
	s.see(".record .value", "new"+hostile)
	s.see(".record:last-child .key", "first")
}

func (s *shop) seeWhyAPartitionIsUnderReplicated() {
	s.cluster.Broker(2).Stop(s.t)
	s.reloadUntil("cluster", ".findings", "broker 2 is stopped")
	s.see("h1", "needs attention")
	s.look("trouble")

	s.click(".findings a")
	s.see(".findings", "under-replicated")
	s.see(".findings", "broker 2 is stopped")
	s.see("main", "retention.ms")
	s.look("why")
}
