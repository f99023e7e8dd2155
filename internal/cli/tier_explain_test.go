package cli

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/httpapi"
	"varve/internal/test/testpg"
)

// foresees waits until varve tier explain says something of topic flights that matches want.
func (o *operator) foresees(want string) {
	o.t.Helper()
	eventually(o.t, func() error { return o.try(want, "tier", "explain", "flights") })
}

// awaitLogStart waits until topic flights begins at an offset.
func (o *operator) awaitLogStart(want int64) {
	o.t.Helper()
	eventually(o.t, func() error {
		starts, err := o.admin.ListStartOffsets(o.t.Context(), "flights")
		if start, _ := starts.Lookup("flights", 0); err == nil && start.Offset != want {
			err = fmt.Errorf("the log begins at %d, want %d", start.Offset, want)
		}
		return err
	})
}

// TestWhatIsOnlyOnDisksGoesAsForeseen: a topic is not in the bucket. Retention removes a segment
// for the size of the log, one for its age, and then the active one. Each time the command has said
// which offsets go, when and why. Without the broker it says that it does not know.
func TestWhatIsOnlyOnDisksGoesAsForeseen(t *testing.T) {
	useProcesses(t)
	broker, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "log.retention.check.interval.ms": "50"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	o := &operator{t, broker, addr, filepath.Join(filepath.Dir(logDir), "varve.properties"), kadm.NewClient(client)}
	const day = 24 * time.Hour
	if _, err := o.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("false"),
		"segment.bytes": new("1048576"), "retention.bytes": new("1500000"),
		"retention.ms": new(fmt.Sprint(day.Milliseconds()))}, "flights"); err != nil {
		t.Fatal(err)
	}

	// A segment takes three records of 0.3 MB. Each record is an hour younger than the one before.
	began := time.Now().UTC().Truncate(time.Second).Add(-10 * time.Hour)
	stamp := func(offset int) time.Time { return began.Add(time.Duration(offset) * time.Hour) }
	write := func(offsets ...int) {
		for _, i := range offsets {
			record := &kgo.Record{Value: []byte(third(i)), Timestamp: stamp(i)}
			if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	aged := func(offset int) string { return stamp(offset).Add(day).Format(time.RFC3339) }

	write(0)
	o.foresees(`0 +nothing +0 to 0 +` + aged(0) + `, or when 1.5 MB more are written to later segments .* so far`)
	write(1, 2, 3)
	o.foresees(`0 +nothing +0 to 2 +` + aged(2) + `, or when 1.2 MB more are written  `)
	write(4, 5, 6)
	o.foresees(`0 +nothing +0 to 2 +` + aged(2) + `, or when 0.3 MB more are written  `)
	write(7)
	o.awaitLogStart(3)
	o.foresees(`0 to 2 +broker 1 +retention.bytes\n`)

	// The test cannot wait for a day. It takes as much off retention.ms as off the foreseen time.
	for _, next := range []struct{ first, last int }{{3, 5}, {6, 7}} {
		o.foresees(fmt.Sprintf(`0 +nothing +%d to %d +%s, .* retention.ms: its newest record is of %s`, next.first,
			next.last, aged(next.last), stamp(next.last).Format(time.RFC3339)))
		due := time.Now().Add(time.Second).Truncate(time.Millisecond)
		o.keepFor(due.Sub(stamp(next.last)))
		o.awaitLogStart(int64(next.last + 1))

		// The broker only estimates the time of Postgres.
		if early := time.Until(due); early > 700*time.Millisecond {
			t.Errorf("offset %d has gone %v early", next.last, early)
		}
		o.foresees(fmt.Sprintf(`\d to %d +broker 1 +retention.ms`, next.last))
		o.keepFor(day)
	}
	o.foresees(`0 +nothing +nothing`)

	_ = broker.cmd.Process.Signal(syscall.SIGTERM)
	if err := broker.end(t); err != nil {
		t.Fatal(err)
	}
	o.run(`0 +nothing +not known +\nof partition 0, only what the bucket has is foreseen: `, "tier", "explain",
		"flights")
}

// keepFor sets retention.ms of topic flights.
func (o *operator) keepFor(d time.Duration) {
	o.t.Helper()
	_, err := o.admin.AlterTopicConfigs(o.t.Context(),
		[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: new(fmt.Sprint(d.Milliseconds()))}},
		"flights")
	if err != nil {
		o.t.Fatal(err)
	}
}

// TestAClusterWithoutABucketHasForecasts: the API and the console foresee each partition.
func TestAClusterWithoutABucketHasForecasts(t *testing.T) {
	useProcesses(t)
	r := startConsoleRig(t, map[string]string{"varve.bucket.url": ""})
	web := httptest.NewServer(httpapi.NewServer(prometheus.NewRegistry(), r.door, slog.New(slog.DiscardHandler)).Server.Handler)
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
	useProcesses(t)
	c := startSafeCluster(t)
	c.makeFlights(t)
	(&operator{t: t, config: c.config}).foresees(`0 +nothing +0 to 29 +\S+Z +retention.ms`)
}
