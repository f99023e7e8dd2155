package cli

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// An operator gives commands to a broker that has the topic flights, with 30 records. None of them
// is in the bucket.
type operator struct {
	t      *testing.T
	broker *program
	addr   string
	config string
	admin  *kadm.Client
}

func startOperator(t *testing.T) *operator {
	t.Helper()
	p, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100", "varve.backup.interval.ms": "100"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"))
	o := &operator{t, p, addr, filepath.Join(filepath.Dir(logDir), "varve.properties"), kadm.NewClient(client)}
	if _, err := o.admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}
	for i := range 30 {
		client.Produce(t.Context(), kgo.StringRecord(fmt.Sprint("flight ", i)), nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o
}

// try runs a command. It fails unless what the command prints matches want.
func (o *operator) try(want string, args ...string) error {
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetArgs(append(args, "--config", o.config))
	err := cmd.ExecuteContext(o.t.Context())
	if err != nil || !regexp.MustCompile(want).Match(out.Bytes()) {
		return fmt.Errorf("varve %s: %w\n%s\nwant %s", args, err, &out, want)
	}
	return nil
}

func (o *operator) run(want string, args ...string) {
	o.t.Helper()
	if err := o.try(want, args...); err != nil {
		o.t.Fatal(err)
	}
}

// commit sets the offset of group billing in topic flights.
func (o *operator) commit(offset int64) {
	o.t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset("flights", 0, offset, -1)
	if err := o.admin.CommitAllOffsets(o.t.Context(), "billing", offsets); err != nil {
		o.t.Fatal(err)
	}
}

// awaitMetric waits until the broker's metrics match want.
func (o *operator) awaitMetric(want string) {
	o.t.Helper()
	web := regexp.MustCompile(`http=(\S+)`).FindStringSubmatch(o.broker.said())[1]
	eventually(o.t, func() error {
		resp, err := http.Get("http://" + web + "/metrics")
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body)
		if err == nil && !regexp.MustCompile(want).Match(text) {
			err = fmt.Errorf("no metric matches %s", want)
		}
		return err
	})
}

// TestATrimOfAQuietTopicIsUndone: somebody deletes records of the active segment, and later the
// topic. The records come back, and the ledger says who it was. What is kept has its price.
func TestATrimOfAQuietTopicIsUndone(t *testing.T) {
	o := startOperator(t)
	trim := func(offset int64) {
		t.Helper()
		var upTo kadm.Offsets
		upTo.AddOffset("flights", 0, offset, -1)
		if _, err := o.admin.DeleteRecords(t.Context(), upTo); err != nil {
			t.Fatal(err)
		}
	}
	const who = `User:ANONYMOUS from 127\.0\.0\.1`
	trim(20)
	o.run(`\dZ +0 +0 to 19 +`+who+` +DeleteRecords\n`, "tier", "explain", "flights")
	o.run(`offsets 0 to 19 of partition 0 are not in the bucket: without --dry-run`, "topic", "restore", "flights",
		"--records", "--dry-run")
	o.run(`0 +20 +0 to 29 .*\dZ +`+who+` +DeleteRecords\n`, "topic", "restore", "flights", "--records", "--as", "back")

	reader := newClient(t, o.addr, kgo.ConsumeTopics("back"))
	fetches := reader.PollFetches(t.Context())
	if err := fetches.Err(); err != nil || string(fetches.Records()[0].Value) != "flight 0" {
		t.Fatalf("%v, %v", fetches.Records(), err)
	}

	trim(30)
	o.awaitMetric(`varve_tier_restorable_bytes\{of="records"\} [1-9]`)
	if _, err := o.admin.DeleteTopic(t.Context(), "back"); err != nil {
		t.Fatal(err)
	}
	o.awaitMetric(`varve_tier_restorable_bytes\{of="topics"\} [1-9]`)
	o.run(`no topic back now(?s:.*)all +all +`+who+` +DeleteTopics`, "tier", "explain", "back")

	// At this price, a byte costs 1 a month.
	o.run(`back .*`+who+` .* [1-9]\d+\.00\n(?s:.*)flights .* [1-9]\d+\.00\n(?s:.*): [1-9]\d+\.00 a month`, "topic",
		"deleted", "--price", fmt.Sprint(1<<30))
	o.run(`0\.00 a month, at 0\.023 for a GiB`, "topic", "deleted")
}

// TestAGroupGoesBackWithItsTopic: the offsets of then are set in a fork, and in the topic after it
// was restored under another name.
func TestAGroupGoesBackWithItsTopic(t *testing.T) {
	o := startOperator(t)
	o.commit(10)
	seek := []string{"group", "seek", "billing", "--at-time-of", backedUpMoment(t, o.broker).Format(time.RFC3339Nano)}
	o.commit(25)
	t.Chdir(t.TempDir()) // where the command saves offsets

	// A new topic has no leader for a moment.
	awaitSeek := func(want string, flags ...string) {
		t.Helper()
		eventually(t, func() error { return o.try(want, append(seek, flags...)...) })
	}
	o.run(``, "topic", "fork", "flights", "check", "--offset", "0:20")
	awaitSeek(`check +0 +- +10 +-\nthe offsets are set`, "--topic", "flights", "--onto", "check")

	if _, err := o.admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	o.run(`is back`, "topic", "restore", "flights", "--as", "old")
	awaitSeek(`flights was restored as old(?s:.*)old +0 +25 +10 +-15\nthe offsets are set`)

	// The first client remembers the old name for the topic's id.
	committed, err := kadm.NewClient(newClient(t, o.addr)).FetchOffsets(t.Context(), "billing")
	if err != nil || committed["check"][0].At != 10 || committed["old"][0].At != 10 {
		t.Errorf("the group is at %v, %v", committed.Offsets(), err)
	}
	for _, flags := range [][]string{{"--onto", "check"}, {"--topic", "flights", "--onto", "chekc"}} {
		if err := o.try(``, append(seek, flags...)...); err == nil {
			t.Errorf("%s was accepted", flags)
		}
	}
}
