package scenario

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/httpapi"
	"varve/internal/test/testenv"
)

// foresees waits until varve tier explain says something that matches want.
func (c *tieredCluster) foresees(want string) {
	c.t.Helper()
	c.awaitSays("tier explain flights", want)
}

// TestWhatIsOnlyOnDisksGoesAsForeseen: a topic is not in the bucket. Retention removes a segment
// for the size of the log, one for its age, and then the active one. Each time the command has said
// which offsets go, when and why. Without the broker it says that it does not know.
func TestWhatIsOnlyOnDisksGoesAsForeseen(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const day = 24 * time.Hour
	c := startTiered(t, fastRetention)
	c.create(smallSegments, "remote.storage.enable=false", "retention.bytes=1500000", "retention.ms=86400000")
	keepFor := func(d time.Duration) { c.set("flights", fmt.Sprint("retention.ms=", d.Milliseconds())) }

	// A segment takes three records of 0.3 MB. Each record is an hour younger than the one before.
	began := time.Now().UTC().Truncate(time.Second).Add(-10 * time.Hour)
	stamp := func(offset int) time.Time { return began.Add(time.Duration(offset) * time.Hour) }
	write := func(offsets ...int) {
		for _, i := range offsets {
			c.write(c.client, &kgo.Record{Value: []byte(third(i)), Timestamp: stamp(i)})
		}
	}
	aged := func(offset int) string { return stamp(offset).Add(day).Format(time.RFC3339) }

	write(0)
	c.foresees(`0 +nothing +0 to 0 +` + aged(0) + `, or when 1.5 MB more are written to later segments .* so far`)
	write(1, 2, 3)
	c.foresees(`0 +nothing +0 to 2 +` + aged(2) + `, or when 1.2 MB more are written  `)
	write(4, 5, 6)
	c.foresees(`0 +nothing +0 to 2 +` + aged(2) + `, or when 0.3 MB more are written  `)
	write(7)
	c.awaitStart(3)
	c.foresees(`0 to 2 +broker 1 +retention.bytes\n`)

	// The test cannot wait for a day. It takes as much off retention.ms as off the foreseen time.
	for _, next := range []struct{ first, last int }{{3, 5}, {6, 7}} {
		c.foresees(fmt.Sprintf(`0 +nothing +%d to %d +%s, .* retention.ms: its newest record is of %s`, next.first,
			next.last, aged(next.last), stamp(next.last).Format(time.RFC3339)))
		keepFor(time.Since(stamp(next.last)) + 5*time.Minute)
		c.awaitPasses(3)
		c.awaitStart(int64(next.first))
		keepFor(time.Since(stamp(next.last)))
		c.awaitStart(int64(next.last + 1))
		c.foresees(fmt.Sprintf(`\d to %d +broker 1 +retention.ms`, next.last))
		keepFor(day)
	}
	c.foresees(`0 +nothing +nothing`)

	c.brokers[0].Stop(t)
	c.says("tier explain flights", `0 +nothing +not known +\nof partition 0, only what the bucket has is foreseen: `)
}

// TestAClusterWithoutABucketHasForecasts: the API and the console foresee each partition.
func TestAClusterWithoutABucketHasForecasts(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t, map[string]string{"varve.bucket.url": ""})
	web := httptest.NewServer(httpapi.NewServer(prometheus.NewRegistry(), r.door,
		slog.New(slog.DiscardHandler)).Server.Handler)
	t.Cleanup(web.Close)
	stamp := time.Now().UTC()
	r.fill("orders", 2, &kgo.Record{Partition: 1, Timestamp: stamp}, &kgo.Record{Partition: 1, Timestamp: stamp})
	due := stamp.AddDate(0, 0, 7).Format(time.RFC3339)

	api := &apiRig{consoleRig: r, url: web.URL}
	mustSay(t, "1 nothing 0 to 1 "+due+" retention.ms", api.as("admin", "tier explain orders")...)
	r.logIn("admin", "127.0.0.1").see("topics/orders/why", http.StatusOK, "0 to 1", due)
}

// TestAForecastLogsInAsTheBroker: with --config, the command learns of records that are not
// uploaded yet from a leader that wants TLS and a login.
func TestAForecastLogsInAsTheBroker(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startSafeCluster(t)
	c.makeFlights(t)
	(&tieredCluster{t: t, config: c.Config}).foresees(`0 +nothing +0 to 29 +\S+Z +retention.ms`)
}
