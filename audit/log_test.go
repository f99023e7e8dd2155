package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/test/testwait"
)

const (
	// never is a pause between two sweeps that no test lives to see.
	never = time.Hour
	// patience is how long a line may take.
	patience = 10 * time.Second
)

// start opens a log that ends with the test. said has what the broker's own log hears of it.
func start(t *testing.T, path string, sweep time.Duration) (l *Log, said *bytes.Buffer) {
	t.Helper()
	said = &bytes.Buffer{}
	l, err := open(Config{Path: path, Logger: slog.New(slog.NewTextHandler(said, nil)),
		Registerer: prometheus.NewRegistry()}, sweep)
	if err != nil {
		t.Fatal(err)
	}
	return l, said
}

// lines returns the events in a file.
func lines(t *testing.T, path string) []Event {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var all []Event
	for line := range strings.Lines(string(text)) {
		var e Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, e)
	}
	return all
}

// lost returns varve_audit_lost_total.
func lost(t *testing.T, l *Log) float64 {
	t.Helper()
	families, err := l.cfg.Registerer.(*prometheus.Registry).Gather()
	if err != nil {
		t.Fatal(err)
	}
	return families[0].GetMetric()[0].GetCounter().GetValue()
}

func change(topic string) Event {
	return Event{Time: time.Now(), API: "CreateTopics", Resource: topic, Decision: Allowed, ErrorCode: "NONE"}
}

func refusal(client, topic string) Event {
	return Event{Time: time.Now(), ClientID: client, API: "Produce", Resource: topic, Decision: Denied,
		ErrorCode: "TOPIC_AUTHORIZATION_FAILED"}
}

// TestRotation: a file that is moved away keeps what it has, and the next line begins another one.
func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, _ := start(t, path, never)
	l.Record(change("first"))
	testwait.Until(t, patience, "the first line", func() bool { return len(lines(t, path)) == 1 })
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	l.Record(change("second"))
	l.Close()

	for file, topic := range map[string]string{path + ".1": "first", path: "second"} {
		if got := lines(t, file); len(got) != 1 || got[0].Resource != topic || got[0].Count != 1 {
			t.Errorf("%s has %+v, want %s", file, got, topic)
		}
	}
}

// TestSameRefusals: one client that is refused all the time has one line at once, and one for all
// that follow, whatever it calls itself.
func TestSameRefusals(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, _ := start(t, path, never)
	for i := range 5000 {
		l.Record(refusal(fmt.Sprintf("client-%d", i), "salaries"))
	}
	l.Record(refusal("client", "orders"))
	l.Close()

	counts := map[string][]int{}
	for _, e := range lines(t, path) {
		counts[e.Resource] = append(counts[e.Resource], e.Count)
	}
	if got := fmt.Sprint(counts); got != "map[orders:[1] salaries:[1 4999]]" {
		t.Errorf("the lines count %s", got)
	}
}

// TestManyRefusals: a client that thinks of something else each time has a bounded number of lines,
// and what it does is counted all the same.
func TestManyRefusals(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, _ := start(t, path, never)
	const refused = maxRefusals + 500
	for i := range refused {
		l.Record(refusal("client", fmt.Sprintf("topic-%d", i)))
	}
	l.Close()

	all := lines(t, path)
	sum := 0
	for _, e := range all {
		sum += e.Count
	}
	if len(all) != maxRefusals+1 || sum != refused {
		t.Errorf("%d lines count %d refusals, want %d and %d", len(all), sum, maxRefusals+1, refused)
	}
}

// TestSweeps: refusals that go on have a line for each sweep, and those that were over do not.
func TestSweeps(t *testing.T) {
	var r refusals
	for range 3 {
		r.note(refusal("client", "salaries"))
	}
	r.note(refusal("client", "orders"))
	now := time.Now()
	if due := r.sweep(now); len(due) != 1 || due[0].Resource != "salaries" || due[0].Count != 2 {
		t.Errorf("the first sweep writes %+v", due)
	}
	if r.note(refusal("client", "salaries")) || !r.note(refusal("client", "orders")) {
		t.Error("what goes on is written at once, or what is new is not")
	}
	if due := r.sweep(now); len(due) != 1 || due[0].Count != 1 {
		t.Errorf("the second sweep writes %+v", due)
	}
}
