package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// The defaults of -compare, with which two binaries take less than five minutes.
const (
	comparedMeasures = "max-single,max-batches,live-replay"
	comparedPairs    = 3
	comparedLength   = 6 * time.Second
)

// Further figures of -compare.
const (
	laterCPUPerGB   = "CPU s per GB after the last upload"
	syscallsEach    = "system calls per request"
	readsWritesEach = "reads and writes per request"
	allocationsEach = "allocations per request"
	segmentShare    = "bytes of segment objects per byte"
	tailShare       = "bytes of tail objects per byte"
)

// A contender is the brokers of one binary of -compare, with their topic.
type contender struct {
	*tieredTopic
	syscalls []*os.File // nil: only reads and writes are counted
	others   []int      // the process ids of the other contenders
}

// compare runs sustained loads in short turns on a broker of each binary, and prints their figures.
func (o options) compare(binaries []string) error {
	if len(binaries) < 2 {
		return errors.New("-compare takes at least two binaries: -compare OLD,NEW")
	}
	if o.out != "" || o.systems != "" {
		return errors.New("-compare only prints, and runs only Varve: leave out -out and -systems")
	}
	for _, binary := range binaries {
		if _, err := exec.LookPath(binary); err != nil {
			return fmt.Errorf("-compare: %w", err)
		}
	}
	o.measures, o.length = cmp.Or(o.measures, comparedMeasures), cmp.Or(o.length, comparedLength)
	measures, err := o.selected()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(measures, func(m measure) bool { return m.sustained == nil }); i >= 0 {
		return fmt.Errorf("-compare runs only sustained loads, and %s is none: see -list", measures[i].name)
	}

	// Directories are deleted only at the end: with the mount option discard, that stalls syncs for seconds.
	base, err := tempDir(o.dir, "varve-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	go endOnSignal(base)

	for _, m := range measures {
		began := time.Now()
		turns, err := o.compareOn(base, m, binaries)
		if err := errors.Join(err, os.RemoveAll(bucketsOf(base))); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		fmt.Print(comparisonTable(m.name, binaries, turns))
		if m.sustained.countsDevice {
			fmt.Println(o.aboutDevice())
		}
		fmt.Printf("%s took %.0f s\n\n", m.name, time.Since(began).Seconds())
	}
	return nil
}

// compareOn returns the figures of each binary's turns.
func (o options) compareOn(base string, m measure, binaries []string) ([][]figures, error) {
	jvm, err := o.startClientJVM(base, m.sustained)
	if err != nil {
		return nil, err
	}
	var runs []*sustainedRun
	defer func() {
		jvm.end() // first, or its clients would report the end of their brokers
		for _, s := range runs {
			s.kill()
		}
	}()

	all := make([]contender, len(binaries))
	var starts errgroup.Group
	var order []int
	for i, binary := range binaries {
		s := &sustainedRun{options: o, load: m.sustained, logs: filepath.Join(base, fmt.Sprint(m.name, "-", i)),
			buckets: filepath.Join(bucketsOf(base), fmt.Sprint(i)), brokers: map[string]*deployment{}, quick: true}
		s.varve, s.jvm = binary, jvm
		runs = append(runs, s)
		starts.Go(func() (err error) {
			all[i].tieredTopic, err = s.topicOf("varve")
			return err
		})
		order = append(order, i)
	}
	if err := starts.Wait(); err != nil {
		return nil, err
	}

	for i := range all {
		c := &all[i]
		for _, other := range slices.Delete(slices.Clone(all), i, i+1) {
			c.others = append(c.others, other.pids()...)
		}
		if err := c.countSyscalls(); err != nil {
			fmt.Println("of the system calls, only reads and writes are counted:", err)
		}
		defer closeFiles(c.syscalls)
	}

	// The warm-ups run at the same time, which saves waiting for each broker to come to rest.
	warmUp := o.length / 2
	if jvm != nil {
		warmUp = max(warmUp, o.warm)
	}
	var warmUps errgroup.Group
	for _, c := range all {
		warmUps.Go(func() error {
			_, err := c.turn(warmUp)
			return err
		})
	}
	if err := warmUps.Wait(); err != nil {
		return nil, fmt.Errorf("warm-up: %w", err)
	}

	turns := make([][]figures, len(all))
	for pair := range o.pairs {
		for _, i := range order {
			f, err := all[i].turn(o.length)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", binaries[i], err)
			}
			turns[i] = append(turns[i], f)
			fmt.Printf("%s %d/%d %s: %s MB/s, %s %s\n", m.name, pair+1, o.pairs, binaries[i], number(f[mbPerSecond]),
				number(f[cpuPerGB]), cpuPerGB)
		}
		slices.Reverse(order)
	}
	return turns, nil
}

// countSyscalls opens c.syscalls, for all brokers or for none.
func (c *contender) countSyscalls() error {
	for _, pid := range c.pids() {
		counters, err := openSyscallCounters(pid)
		if err != nil {
			closeFiles(c.syscalls)
			c.syscalls = nil
			return err
		}
		c.syscalls = append(c.syscalls, counters...)
	}
	return nil
}

// turn begins and ends with a broker at rest. So it includes all the work that its records cause, and leaves none for
// the next turn.
func (c contender) turn(length time.Duration) (figures, error) {
	defer syscall.Sync()
	before, err := c.read()
	if err != nil {
		return nil, err
	}
	others, device := begin(c.others...), beginDevice(c.dir)
	f, err := c.produce(length)
	if err != nil {
		return nil, err
	}
	othersWall, othersUsed := others.end()
	produced, err := c.read()
	if err != nil {
		return nil, err
	}
	bytes := float64(produced.records-before.records) * recordSize
	seconds := produced.at.Sub(before.at).Seconds()
	if c.countsDevice {
		device.end(f, seconds, bytes)
	}

	uploaded, err := c.awaitRest(produced, length)
	if err != nil {
		return nil, err
	}
	rested, err := c.read()
	if err != nil {
		return nil, err
	}
	if err := c.checkNothingDeferred(); err != nil {
		return nil, err
	}

	requests := float64(produced.records-before.records) / float64(c.records)
	if c.saturates() {
		// The uploads that were left count, but not the wait for the broker's next look at its segments.
		seconds += min(uploaded.at.Sub(produced.at).Seconds(), uploaded.cpu-produced.cpu)
	}
	f[mbPerSecond] = bytes / 1e6 / seconds
	f[cpuPerGB] = (uploaded.cpu - before.cpu) / bytes * 1e9
	f[laterCPUPerGB] = (rested.cpu - uploaded.cpu) / bytes * 1e9
	f[othersCPU] = 100 * othersUsed / othersWall
	count := func(figure string, until reading, per float64) {
		if n, ok := until.counts[figure]; ok {
			f[figure] = (n - before.counts[figure]) / per
		}
	}
	if c.clients == nil { // the number of a library's requests is unknown
		count(syscallsEach, uploaded, requests)
		count(readsWritesEach, uploaded, requests)
		count(allocationsEach, uploaded, requests)
	}
	count(segmentShare, uploaded, bytes)
	count(tailShare, rested, bytes)
	return f, nil
}

// produce runs the load for at least length.
func (c contender) produce(length time.Duration) (figures, error) {
	f := figures{}
	err := c.whileLoaded(f, func(ctx context.Context) error {
		if !c.saturates() {
			requests, err := c.offer(length)
			f.addLatencies(requests)
			return err
		}

		// It ends after a whole number of segments, so that the broker has to upload as much as it has got.
		first := c.acked.Load()
		time.Sleep(length)
		segment := int64(c.segmentMiB << 20 / c.frames.batchBytes * c.records)
		last := first + ((c.acked.Load()-first)/segment+1)*segment
		for c.acked.Load() < last && ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	})
	return f, err
}

// awaitRest waits until the broker has uploaded its sealed segments, has shipped its tails, and is idle. For the last
// two it waits at most the tail interval and patience. It returns the reading after the last upload, or else last.
func (c contender) awaitRest(last reading, patience time.Duration) (reading, error) {
	const (
		poll, idleWindow  = 100 * time.Millisecond, 5 // polls
		idleCPU           = 0.1                       // seconds in that window
		uploadPause, tail = 1200 * time.Millisecond, 5 * time.Second
	)
	var cpu []float64
	for ; time.Since(last.at) < turnTimeout; time.Sleep(poll) {
		uploaded, err := c.uploaded()
		if err == nil && uploaded != last.uploaded {
			last, err = c.read()
		}
		if err != nil {
			return last, err
		}
		cpu = append(cpu[max(0, len(cpu)-idleWindow):], cpuTogether(c.pids()))
		if time.Since(last.at) < uploadPause || c.acked.Load()-uploaded > c.maxWaiting() {
			continue
		}
		if time.Since(last.at) > tail+patience {
			return last, nil
		}
		if cpu[len(cpu)-1]-cpu[0] < idleCPU {
			metrics, err := c.metrics()
			if err != nil || metrics["varve_tier_tail_lag_bytes"] == 0 {
				return last, err
			}
		}
	}
	return last, fmt.Errorf("the bucket has %d of %d records", last.uploaded, c.acked.Load())
}

// A reading is what a contender has done so far.
type reading struct {
	at                time.Time
	cpu               float64
	records, uploaded int64
	counts            figures // under the name of the figure that they give; unknown ones are missing
}

func (c contender) read() (r reading, err error) {
	r = reading{at: time.Now(), cpu: c.cpu(), records: c.acked.Load(), counts: figures{}}
	if r.uploaded, err = c.uploaded(); err != nil {
		return r, err
	}
	metrics, err := c.metrics()
	if err != nil {
		return r, err
	}
	if allocations, ok := metrics["go_memstats_mallocs_total"]; ok {
		r.counts[allocationsEach] = allocations
	}
	tails, hasTails := metrics["varve_tier_tail_bytes_total"]
	if put, ok := metrics[`varve_bucket_bytes_total{op="put"}`]; ok && hasTails {
		r.counts[segmentShare], r.counts[tailShare] = put-tails, tails
	}

	if c.syscalls != nil {
		r.counts[syscallsEach], err = readSyscallCounters(c.syscalls)
	} else if calls, ok := readsAndWrites(c.pids()); ok {
		r.counts[readsWritesEach] = calls
	}
	return r, err
}

// comparisonTable has a column for each binary, and one for its ratio to the first in the same round of turns.
func comparisonTable(name string, binaries []string, turns [][]figures) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| %s | %s |", name, binaries[0])
	for _, binary := range binaries[1:] {
		fmt.Fprintf(&b, " %s | ratio |", binary)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 2*len(binaries)))

	for _, figure := range []string{mbPerSecond, p50, p99, p999, besideRate, cpuPerGB, laterCPUPerGB, syscallsEach,
		readsWritesEach, allocationsEach, segmentShare, tailShare, deviceWrites, amplification, othersCPU} {
		if !slices.ContainsFunc(turns, func(own []figures) bool { return len(seriesOf(own, figure)) > 0 }) {
			continue
		}
		first := seriesOf(turns[0], figure)
		fmt.Fprintf(&b, "| %s | %s |", figure, first)
		for _, own := range turns[1:] {
			values := seriesOf(own, figure)
			fmt.Fprintf(&b, " %s | %s |", values, values.dividedBy(first))
		}
		b.WriteString("\n")
	}
	return b.String() + "\n"
}

func closeFiles(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}
