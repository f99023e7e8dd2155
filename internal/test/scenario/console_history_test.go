package scenario

import (
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
)

// A historyRig is a broker with little memory for the bucket, which alone has the records of the topic history.
type historyRig struct {
	*testcluster.Cluster
	t       *testing.T
	records int // each has its number, and is newer than those before
}

func startHistoryRig(t *testing.T, partitions, bytes int) *historyRig {
	const recordBytes = 2000
	r := &historyRig{t: t, records: bytes / recordBytes, Cluster: testcluster.New(t, inprocess.Run(),
		testcluster.Settings("varve.console.local.enable=true", "varve.tier.cache.memory.bytes=33554432",
			"log.retention.check.interval.ms=100"),
		testcluster.Disable("varve.tier.cache.bytes", "it would hide that chunks leave the memory too early"))}
	run := func(line string) { testcli.MustSay(t, "OK", testcli.Words(line, "--brokers", r.Bootstrap())...) }
	run(fmt.Sprint("topic create history -p ", partitions))

	began := time.Now().Add(-time.Hour)
	noise := rand.NewChaCha8([32]byte{})
	var all []*kgo.Record
	for i := range r.records {
		padding := make([]byte, recordBytes)
		_, _ = noise.Read(padding) // never fails
		all = append(all, &kgo.Record{Topic: "history", Partition: int32(i % partitions),
			Timestamp: began.Add(time.Duration(i) * time.Millisecond), Value: fmt.Appendf(nil, "n%d ", i),
			Headers: []kgo.RecordHeader{{Key: "padding", Value: padding}}})
	}
	client := testcli.NewClient(t, r.Address(1), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(64<<10))
	testcli.Check(t, client.ProduceSync(t.Context(), all...).FirstErr())

	run("topic alter-config history --set local.retention.ms=1 --set segment.ms=1 --set varve.upload.max.age.ms=1")
	r.awaitEmptyDisk(client)
	return r
}

func (r *historyRig) awaitEmptyDisk(client *kgo.Client) {
	ctx := r.t.Context()
	topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(client), "history")
	testcli.Check(r.t, err)
	partitions := kafkaops.Partitions(topics)

	testcli.Eventually(r.t, func() error {
		local := kafkaops.ListOffsets(ctx, kafkaops.Retrying(client), partitions, kafkaops.EarliestLocal, false)
		left := int64(r.records)
		for _, p := range partitions {
			left -= local.At(p.PartitionName)
		}
		if left > 0 {
			return fmt.Errorf("the disk has %d records", left)
		}
		return nil
	})
}

// walk follows some pages with empty caches. It returns the numbers of their records, and the bytes downloaded.
func (r *historyRig) walk(query string, pages int) (numbers []string, downloaded float64) {
	r.t.Helper()
	r.Broker(1).Stop(r.t)
	r.Broker(1).Start(r.t)

	for range pages {
		body := r.get(query)
		for _, found := range shownValue.FindAllStringSubmatch(body, -1) {
			numbers = append(numbers, found[1])
		}
		next := nextPage.FindStringSubmatch(body)
		if next == nil {
			break
		}
		query = html.UnescapeString(next[1])
	}
	return numbers, r.Broker(1).Metric(r.t, "varve_tier_fetch_bytes_total")
}

func (r *historyRig) get(query string) string {
	r.t.Helper()
	address := "http://" + r.Broker(1).HTTP + "/console/topics/history" + query
	request, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, address, nil)
	testcli.Check(r.t, err)
	response, err := http.DefaultClient.Do(request)
	testcli.Check(r.t, err)
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		r.t.Fatalf("%s: %s, %v\n%s", query, response.Status, err, body)
	}
	return string(body)
}

func TestTheConsoleDownloadsHistoryOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const topicBytes = 96_000_000
	r := startHistoryRig(t, 24, topicBytes)

	var newest []string
	for i := range 50 {
		newest = append(newest, fmt.Sprint(r.records-1-i))
	}

	for _, c := range []struct {
		query string
		pages int
		want  []string
		limit float64 // of the bytes downloaded for each one
	}{
		{"", 1, newest, 1.15},
		// The first steps back in a partition take single blocks, which so small a cache may lose before their chunk.
		{"?q=n20000+&in=value", 99, []string{"20000"}, 1.6},
		{"?q=n20000+&in=value&from=start", 99, []string{"20000"}, 1.15},
	} {
		got, downloaded := r.walk(c.query, c.pages)
		if !slices.Equal(got, c.want) || downloaded > c.limit*topicBytes {
			t.Errorf("%q shows %v, and downloads the topic %.2f times", c.query, got, downloaded/topicBytes)
		}
	}

	// The address tells a later page when it needs each partition: here, the first one not before the year 2286.
	if next := nextPage.FindString(r.get("")); !strings.Contains(next, "times=") {
		t.Errorf("the next page is %s", next)
	}
	if first := shownValue.FindStringSubmatch(r.get("?from=start&at=0.0&times=0.9999999999999")); first[1] != "1" {
		t.Errorf("the page begins with record %s", first[1])
	}
}
