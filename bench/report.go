package main

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// A result is what the runs of one measure gave.
type result struct {
	measure  measure
	bySystem map[string][]figures
}

// table prints median (lowest–highest) of each figure, a row a system.
func (r result) table() string {
	// The system under test decides which columns there are.
	first := r.bySystem[r.measure.systems[0]]
	names := make([]string, 0, len(first[0]))
	for name := range first[0] {
		names = append(names, name)
	}
	slices.Sort(names)

	var b strings.Builder
	fmt.Fprintf(&b, "\n| %s | %s |\n|---|%s\n", r.measure.name, strings.Join(names, " | "),
		strings.Repeat("---|", len(names)))

	for _, sys := range r.measure.systems {
		fmt.Fprintf(&b, "| %s |", sys)
		for _, name := range names {
			var v []float64
			for _, f := range r.bySystem[sys] {
				if x, ok := f[name]; ok {
					v = append(v, x)
				}
			}
			if len(v) == 0 { // what only another system says
				b.WriteString(" – |")
				continue
			}
			slices.Sort(v)
			fmt.Fprintf(&b, " **%s** (%s–%s) |", number(v[len(v)/2]), number(v[0]), number(v[len(v)-1]))
		}
		b.WriteByte('\n')
	}
	b.WriteByte('\n')
	return b.String()
}

func number(v float64) string {
	switch {
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

// section is what the document says of one measure.
func (r result) section(o options) string {
	return fmt.Sprintf("## %s\n\n%s.\n\n%s, %d runs; %d MB pre-touched, %d MB to saturate, %s for timed runs.\n%s",
		r.measure.name, r.measure.about, time.Now().Format("2006-01-02"),
		len(r.bySystem[r.measure.systems[0]]), o.pretouchMB, o.sizeMB, o.length, r.table())
}

// report is the document with new results. What old, the document as it was, says of other measures
// stays.
func report(o options, old string, results []result) string {
	sections := map[string]string{}
	for _, s := range strings.Split(old, "\n## ")[1:] {
		name, _, _ := strings.Cut(s, "\n")
		sections[name] = "## " + strings.TrimRight(s, "\n") + "\n"
	}
	for _, r := range results {
		sections[r.measure.name] = strings.TrimRight(r.section(o), "\n") + "\n"
	}

	// Sections stand in the order of the measures. One whose measure no longer exists is dropped.
	var b strings.Builder
	fmt.Fprintf(&b, head, runtime.NumCPU(), kafkaVersion(o.kafka))
	for _, m := range allMeasures() {
		if s := sections[m.name]; s != "" {
			b.WriteString("\n" + s)
		}
	}
	b.WriteString(notes)
	return b.String()
}

// head is how the document begins: what was measured, and how.
const head = `# Benchmarks

` + "`make bench`" + ` makes this page. It gives the median (lowest–highest) of the runs.

| | |
|---|---|
| machine | %d CPUs, which clients and brokers share |
| systems | alternate; each run has a fresh broker or cluster in an empty directory, after page cache was pre-touched |
| warm-up | saturating runs first move as many MB as they measure |
| Kafka | %s with a heap of 1 GiB; "kafka-syncing" has ` + "`flush.messages=1`" + `, which is what Varve does by default |
| MB | 10^6 bytes |

**These tables do not show that Varve is faster than Kafka.** The runs are short, and so is Kafka's warm-up. Against a
warmed-up Kafka on a disk of 500 MB/s, Varve reaches 0.4 to 0.55 of the rate of Kafka's defaults, and 1.4 to 3.3 times
that of a Kafka that also syncs. The measure [cold](#cold) holds only for a store without latency, and says nothing
about a replay from a cloud's bucket.
`

// notes are the profiles of the broker, written by hand.
//
//go:embed notes.md
var notes string

func kafkaVersion(script string) string {
	out, err := exec.Command(script, "version").Output()
	if err != nil {
		return os.Getenv("KAFKA_VERSION")
	}
	return strings.TrimSpace(string(out))
}
