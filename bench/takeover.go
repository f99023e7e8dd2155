package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"varve/internal/config"
)

var (
	takeoverPartitions = flag.Int("takeover-partitions", 1000, "partitions of takeover")
	takeoverRate       = flag.Float64("takeover-rate", 20, "MB/s of takeover")
	takeoverLoad       = flag.Duration("takeover-load", 10*time.Minute,
		"how long takeover produces before the first fault, and in the part small")
	takeoverSettle = flag.Duration("takeover-settle", 90*time.Second,
		"how long takeover produces after a killed broker has been replaced; a third of it after the part term")
	takeoverDiskMiB = flag.Int64("takeover-disk", 2048, "MiB of each disk in the part small of takeover")
	takeoverParts   = flag.String("takeover-parts", "kill,term,stop,small", "comma-separated parts of takeover")
	takeoverLogs    = flag.String("takeover-logs", "", "a directory in which takeover keeps the brokers' logs")
)

const (
	takeoverMB     = ": MB/s acknowledged"
	medianWritable = ": s until the median partition takes writes"
	untilReadable  = ": s until every partition serves reads"
	longestPause   = ": longest pause of the load's acknowledgements, s"
	refusedRecords = "small: records refused"
	untilErased    = "small: s of the erasure"
	takeoverKey    = "to-be-erased"
)

// A takeoverChoice says which parts run.
type takeoverChoice struct{ kill, term, stop, small bool }

func parseTakeoverParts(list string) (c takeoverChoice, err error) {
	byName := map[string]*bool{"kill": &c.kill, "term": &c.term, "stop": &c.stop, "small": &c.small}
	for name := range strings.SplitSeq(list, ",") {
		chosen, ok := byName[name]
		if !ok {
			return c, fmt.Errorf("unknown part %q: the parts are kill, term, stop and small", name)
		}
		*chosen = true
	}
	return c, nil
}

// losesBrokers reports whether one of the parts that share a cluster is chosen.
func (c takeoverChoice) losesBrokers() bool { return c.kill || c.term || c.stop }

func takeoverOperation() operation {
	parts, _ := parseTakeoverParts(*takeoverParts) // takeover returns the error
	return operation{name: "takeover", run: takeover, method: parts.method(), shown: parts.shown(),
		about: fmt.Sprintf("three brokers lose their disks, with %d partitions of one replica on the bucket path",
			*takeoverPartitions)}
}

// shown returns the page's rows for the chosen parts.
func (c takeoverChoice) shown() (rows []string) {
	if c.losesBrokers() {
		rows = append(rows, "load"+takeoverMB)
	}
	if c.kill {
		rows = append(rows, "kill"+medianWritable, "kill"+untilWritable, "kill"+untilReadable, "kill"+longestPause)
	}
	if c.term {
		rows = append(rows, "term"+medianWritable, "term"+untilWritable, "term"+untilReadable, "term"+longestPause)
	}
	if c.stop {
		rows = append(rows, "stop"+untilStopped, "stop"+medianWritable, "stop"+untilWritable, "stop"+untilReadable)
	}
	if c.small {
		rows = append(rows, "small"+takeoverMB, refusedRecords, untilErased)
	}
	return rows
}

// method describes the chosen parts.
func (c takeoverChoice) method() string {
	var sentences []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			sentences = append(sentences, fmt.Sprintf(format, args...))
		}
	}

	add(true, "A new cluster gets %g MB/s for %.0f s, in records of 10 kB that go to the partitions in turn. The "+
		"topic has no fallback, and the bucket no compression.", *takeoverRate, takeoverLoad.Seconds())
	add(c.losesBrokers(), "The load goes on while brokers are ended.")
	add(c.kill, "`kill` sends SIGKILL to the controller, and times the partitions that it led, from the signal until "+
		"another broker acknowledges a write.")
	add(c.kill && (c.term || c.stop), "A broker with its id and an empty disk then gets them back by a reassignment, "+
		"and %.0f s pass.", takeoverSettle.Seconds())
	add(c.term, "`term` sends SIGTERM to the controller, and times its partitions from the signal until another "+
		"broker acknowledges a write.")
	add(c.term && c.stop, "The other two then have all partitions for %.0f s.", settleAfterTerm().Seconds())
	add(c.stop, "`stop` sends SIGTERM to all that run, ends the load, and times all partitions from the start of "+
		"three brokers with the old ids and empty disks.")
	add(c.losesBrokers(), "A probe asks the brokers every %d ms which partitions take writes, and writes to "+
		"those at once.", writableInterval.Milliseconds())
	add(c.kill || c.term, "A pause is the time between two acknowledgements for one partition of the load, whose "+
		"producer sends it a record every %.2g s, and retries after %d ms.",
		takeoverInterval().Seconds()*float64(*takeoverPartitions), statelessBackoff.Milliseconds())
	add(c.small && c.losesBrokers(), "`small` runs once, on a cluster of its own.")
	add(c.small, "In `small`, the disks have %d MiB, a transaction stays open on each, an erasure begins at half "+
		"time, and the producer does not retry.", *takeoverDiskMiB)
	add(true, "A run fails unless every acknowledged record is read back at its offset.")
	return strings.Join(sentences, " ")
}

// takeoverInterval is the time between two records of the load.
func takeoverInterval() time.Duration {
	return time.Duration(statelessRecordBytes / (*takeoverRate * 1e6) * float64(time.Second))
}

// A takeoverRun is the life of one cluster.
type takeoverRun struct {
	*statelessRun
	name     string // in its lines of output, and of its kept logs
	binary   string
	settings string   // of the brokers, in YAML
	env      []string // of the store
	figures  figures
}

func takeover(o options, base string, report func(figures)) error {
	parts, err := parseTakeoverParts(*takeoverParts)
	if err != nil {
		return err
	}

	for run := 1; run <= o.pairs; run++ {
		f := figures{}
		if parts.losesBrokers() {
			r := &takeoverRun{name: fmt.Sprint("run-", run), binary: o.varve, figures: f}
			if err := r.measure(base, func() error { return r.loseBrokers(parts) }); err != nil {
				return fmt.Errorf("%s, after %v: %w", r.name, f, err)
			}
		}

		// Beside other parts, small comes once and last, so that its failure costs none of their figures.
		if parts.small && (run == o.pairs || !parts.losesBrokers()) {
			r := &takeoverRun{name: fmt.Sprint("small-", run), binary: o.varve, figures: figures{},
				settings: fmt.Sprintf("varve.log.dir.max.bytes: %d\n", *takeoverDiskMiB<<20)}
			if err := r.measure(base, r.crowd); err != nil {
				report(f)
				return fmt.Errorf("%s, after %v: %w", r.name, r.figures, err)
			}
			maps.Copy(f, r.figures)
		}
		report(f)
	}
	return nil
}

// measure starts a cluster below base, calls steps, and reads everything back.
func (r *takeoverRun) measure(base string, steps func() error) (err error) {
	dir, err := tempDir(base, "run")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	store, err := startFailingStore(dir, nil)
	if err != nil {
		return err
	}
	defer store.stop()
	r.env = store.env()
	c, err := startVarveClusterOn(r.binary, dir, store.bucketURL(), r.settings, r.env...)
	if err != nil {
		return err
	}
	r.statelessRun = newStatelessRun(c, *takeoverPartitions, takeoverInterval(), *takeoverLoad)
	defer func() { err = errors.Join(err, c.end(), r.keepLogs()) }()
	r.logf("the brokers run in %s, with the pids %v", dir, r.pids())

	strict := map[string]*string{config.ReplicationPath: text("bucket"), config.ReplicationFallback: text("none")}
	if err := createTopic(c.nodes[0].addr, statelessTopic, r.partitions, strict); err != nil {
		return err
	}
	if err := r.writeToAll(); err != nil {
		return err
	}
	if err := steps(); err != nil {
		return err
	}

	r.logf("the read-back begins, after %v", r.figures)
	store.slow.Store(false) // nothing is timed any more
	if err := r.readBack(); err != nil {
		return err
	}
	r.logf("every acknowledged record has been read back")
	return nil
}

// logf prints a line with the time, by which profiles and the brokers' logs can be lined up.
func (r *takeoverRun) logf(format string, args ...any) {
	fmt.Printf("%s takeover %s: %s\n", time.Now().Format("15:04:05.000"), r.name, fmt.Sprintf(format, args...))
}

// keepLogs copies the brokers' logs to the directory of -takeover-logs, if there is one.
func (r *takeoverRun) keepLogs() error {
	if *takeoverLogs == "" {
		return nil
	}
	if err := os.MkdirAll(*takeoverLogs, 0o755); err != nil {
		return err
	}

	for i, n := range r.nodes {
		log, err := os.ReadFile(filepath.Join(n.dir, "varve.log"))
		if err != nil {
			return err
		}
		kept := filepath.Join(*takeoverLogs, fmt.Sprintf("%s-broker-%d.log", r.name, i+1))
		if err := os.WriteFile(kept, log, 0o644); err != nil {
			return err
		}
	}
	return nil
}
