package scenario

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	format "varve/internal/registry/schema"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

const localConsole = "varve.console.local.enable=true"

func march(hour int) time.Time { return time.Date(2024, 3, 1, hour, 0, 0, 0, time.UTC) }

var numberedValue = regexp.MustCompile(`\bn\d+ `)

// wantNumbered fails the test unless text has the values "nN " of these numbers, in this order.
func wantNumbered(t *testing.T, what, text string, numbers ...int) {
	t.Helper()
	var want []string
	for _, n := range numbers {
		want = append(want, fmt.Sprintf("n%d ", n))
	}
	if got := numberedValue.FindAllString(text, -1); !slices.Equal(got, want) {
		t.Errorf("%s has %v, want %v", what, got, want)
	}
}

// ask runs a command as a client of the brokers, and returns both outputs.
func (c *tieredCluster) ask(line string) string {
	c.t.Helper()
	said, err := allOutput(c.t, words(line, "--brokers", c.addr)...)
	if err != nil {
		c.t.Fatalf("varve %s: %s", line, said)
	}
	return said
}

func (c *tieredCluster) consolePage(page string) string {
	c.t.Helper()
	return (&frontEnds{Program: c.brokers[0]}).mustShow(c.t, page)
}

// consoleValues returns the values on all pages of a view.
func (c *tieredCluster) consoleValues(query string) (values string) {
	c.t.Helper()
	for next := []string{"", "?" + query}; next != nil; {
		page := c.consolePage("topics/flights" + html.UnescapeString(next[1]))
		for _, found := range shownValue.FindAllStringSubmatch(page, -1) {
			values += "n" + found[1] + " "
		}
		next = nextPage.FindStringSubmatch(page)
	}
	return values
}

// startBackfilled has one current record, n9999, and then one for each hour of March 2024.
func startBackfilled(t *testing.T) *tieredCluster {
	c := startTiered(t, keepRecords, localConsole)
	c.create()
	records := []*kgo.Record{kgo.StringRecord("n9999 ")}
	for hour := range 31 * 24 {
		records = append(records, &kgo.Record{Value: fmt.Appendf(nil, "n%d ", hour), Timestamp: march(hour)})
	}
	c.write(c.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression())), records...)
	return c
}

func TestTimeRangeOfABackfilledTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startBackfilled(t)
	day := offsetsIn(9*24, 10*24)
	for flags, want := range map[string][]int{
		"@2024-03-10:2024-03-11": day, "@2024-03-10:1d -n 2": day[:2], "@:2024-03-01T02:00": {0, 1},
		"@2024-03-31T23:00:end": {9999, 743}, "@2024-03-31T23:00 -n 2": {9999, 743}, "@2024-05-01:1d": nil,
	} {
		wantNumbered(t, flags, c.ask("topic consume flights -f %v -o "+flags), want...)
	}

	const view = "from=2024-03-10&until=2024-03-11"
	wantNumbered(t, "the page", c.consoleValues(view), day...)
	wantNumbered(t, "two pages", c.consoleValues("from=2024-03-10&until=2024-03-13"), offsetsIn(9*24, 12*24)...)
	wantNumbered(t, "the backward page", c.consoleValues("until=2024-03-01T02:00"), 1, 0)
	wantNumbered(t, "the export", c.consolePage("topics/flights/export/file?"+view), day...)
	_, rest, _ := strings.Cut(c.consolePage("topics/flights/export/file?limit=4&"+view), "/export?")
	wantNumbered(t, "its rest", c.consolePage("topics/flights/export/file?"+strings.TrimRight(rest, "\"}\n")),
		day[4:]...)

	if next := nextPage.FindString(c.consolePage("topics/flights?from=-9000d")); !strings.Contains(next, "from=20") {
		t.Errorf("the time moves from page to page: %s", next)
	}

	// A group must not commit what it has not printed.
	said := c.ask("topic consume flights -f %v -o @2024-03-10 -n 3 -g readers")
	wantNumbered(t, "the group", said, 9999, 0, 1)
	if strings.Count(said, "is older than --offset") != 1 {
		t.Errorf("want one warning: %s", said)
	}
}

func TestOneOffsetForATimeWarnsOfOlderRecords(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startBackfilled(t)
	c.commit(0)
	wantWarnings := func(want bool) {
		t.Helper()
		for _, said := range []string{
			c.ask("group seek billing --dry-run --to 2024-03-10"),
			c.consolePage("group/seek?name=billing&to=2024-03-10"),
			c.says("topic fork flights copy --dry-run --at 2024-03-10"),
			c.consolePage("topics/flights/fork?as=copy&until=2024-03-10"),
			c.ask("topic trim-prefix flights -o @2024-03-10"),
		} {
			if strings.Contains(said, "out of order in flights-0") != want || strings.Contains(said, "not all time") {
				t.Errorf("want a warning: %v\n%s", want, said)
			}
		}
	}
	wantWarnings(true)
	c.awaitStart(0) // the current record stays
	c.refuses("topic fork flights copy --at 2024-03-10", "the fork lacks them", "the fork would be empty")
	wantWarnings(true) // now from the bucket

	c.deleteRecords(1)
	wantWarnings(false)
	c.awaitStart(1 + 9*24)
}

// TestSearchesSkipSegments has four partitions of 12 segments with one record each. Record i has the key key-i, and
// is an hour older than record i-1.
func TestSearchesSkipSegments(t *testing.T) {
	t.Parallel()
	const records, size = 48, 600_000
	c := startTiered(t, keepRecords, localConsole)
	c.ask("topic create flights -p 4 -c varve.tier.key.filters=true -c " + smallSegments + " -c " + fastUploads)
	producer := c.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range records {
		c.write(producer, &kgo.Record{Partition: int32(i % 4), Key: fmt.Appendf(nil, "key-%d", i),
			Value: fmt.Appendf(nil, "n%d %s", i, strings.Repeat("x", size)), Timestamp: march(records - i)})
	}
	c.awaitCount(records, `SELECT count(*) FROM remote_segment WHERE state = 1`)

	const consume = "topic consume flights -f %v "
	hour := "from=2024-03-01T05:00&until=2024-03-01T06:00"
	for _, search := range []struct {
		run     func(string) string
		text    string
		want    int
		maxRead float64 // segments; a client fetches ahead
	}{
		{c.ask, consume + "-k key-7 -o :end", 7, 6},
		{c.ask, consume + "-o @2024-03-01T05:00:1h", 43, 30},
		{c.consoleValues, "key=key-7", 7, 6},
		{c.consoleValues, "key=key-7&from=start", 7, 6},
		{c.consoleValues, hour, 43, 6},
		{c.consolePage, "topics/flights/export/file?key=key-7", 7, 6},
		{c.consolePage, "topics/flights/export/file?" + hour, 43, 6},
	} {
		const metric = `kafka_server_brokertopicmetrics_bytesout_total\{topic="flights"\}`
		before, _ := testcli.MetricOf(c.brokers[0], metric) // there is none before the first fetch
		wantNumbered(t, search.text, search.run(search.text), search.want)
		after, err := testcli.MetricOf(c.brokers[0], metric)
		check(t, err)
		read := (after - before) / size
		t.Logf("%s reads %.1f of %d segments", search.text, read, records)
		if read > search.maxRead {
			t.Errorf("want at most %v", search.maxRead)
		}
	}

	c.brokers[0].Stop(t)
	c.reconfigure(without("varve.api.enable", "results are the same without the index"))
	c.start(0)
	wantNumbered(t, "the key", c.ask(consume+"-k key-7 -o :end"), 7)
	wantNumbered(t, "the hour", c.ask(consume+"-o @2024-03-01T05:00:1h"), 43)
	wantNumbered(t, "the console", c.consoleValues(hour), 43)
	if said := c.ask("topic trim-prefix flights -o @2024-03-02"); !strings.Contains(said, "out of order") {
		t.Errorf("no warning: %s", said)
	}
}

// TestSkippingKeepsTransactionsAndNewRecords: a consumer skips into the middle of transactions, and then follows.
func TestSkippingKeepsTransactionsAndNewRecords(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create(smallSegments, fastUploads, "varve.tier.key.filters=true")
	job := c.newClient(kgo.TransactionalID("job"))
	other := func() *kgo.Record { return kgo.KeyStringRecord("other", large(0)) }
	for i, how := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		check(t, job.BeginTransaction())
		c.write(job, other(), other(), kgo.KeyStringRecord("k", fmt.Sprintf("n%d ", i)), other(), other())
		c.endAt(job, how, int64(6*i+5))
	}
	awaitTiered(t, c.client, 16)
	check(t, job.BeginTransaction())
	c.write(job, kgo.KeyStringRecord("k", "n3 "))

	const consume = "topic consume flights -f %v -k k"
	wantNumbered(t, "uncommitted", c.ask(consume+" -o :end"), 0, 1, 2, 3)
	wantNumbered(t, "committed", c.ask(consume+" -o :end --read-committed"), 1)
	follower := testcli.StartProgram(t, words(consume+" -n 2 --read-committed --brokers", c.addr)...)
	follower.Await(t, "n1 ")
	mustEnd(t, job, kgo.TryCommit)
	check(t, follower.End(t))
	wantNumbered(t, "following", follower.Said(), 1, 3)
}

// TestSkippingKeepsDecodedKeys: a key filter has the encoded bytes, and the search has the decoded key.
func TestSkippingKeepsDecodedKeys(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, localConsole, "varve.registry.listen=127.0.0.1:0")
	c.create(fastUploads, "varve.tier.key.filters=true")
	schemas := schemaTopics{&testcli.CommandLine{Addr: c.addr}, t}
	schemas.register("flights-key", format.Avro, `"string"`)
	schemas.topic(true, "n1 ", `produce flights --schema-key-id topic -k "a"`)
	awaitTiered(t, c.client, 1)
	wantNumbered(t, "the command", c.ask("topic consume flights -f %v -k a -o :end"), 1)
	wantNumbered(t, "the console", c.consoleValues("key=a"), 1)
}
