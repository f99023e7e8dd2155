package main

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
	"time"

	"varve/internal/test/aged"
)

var (
	agedPartitions = flag.Int("aged-partitions", 1000, "partitions in aged")
	agedSegments   = flag.Int("aged-segments", 10_000_000, "segments of all of them; the young cluster has a hundredth")
	agedFiles      = flag.Int("aged-files", 100_000, "table files in aged; the young cluster has a hundredth")
)

const (
	agedMeasure = "aged"
	agedHeading = "\n## An aged cluster\n"
	agedFactor  = 100
	agedYears   = 10
)

// The figures of aged. Each is reported after "young: " and after "aged: ".
const (
	agedStart, agedFailover = "start, s", "failover, s"
	agedOffset, agedTime    = "first record at an offset, ms", "first record at a time, ms"
	agedBackupPeak          = "full backup: peak MiB of a broker"
	agedRestore             = "restore, s"
	agedRestorePeak         = "restore: peak MiB of the command"
	agedDatabase            = "Postgres after the restore, MB"
	agedSegmentBytes        = "Postgres: bytes per segment"
	agedFileBytes           = "Postgres: bytes per table file"
)

// agedViews are commands, and paths of the console.
var agedViews = []string{"cluster status", "tier cost", "/console/cluster", "/console/topics", "/console/cost",
	"/console/topics/aged", "/console/topics/aged/scrubber", "/console/topics/aged/partitions",
	"/console/topics/aged/tier", "/console/topics/aged/table", "/console/topics/aged/why"}

func viewFigure(view string) string { return "`" + view + "`, s" }

func agedMeasures() []measure {
	shown := []string{agedStart, agedFailover, agedOffset, agedTime}
	for _, view := range agedViews {
		shown = append(shown, viewFigure(view))
	}
	shown = append(shown, agedBackupPeak, agedRestorePeak, agedRestore, agedDatabase, agedSegmentBytes, agedFileBytes)
	return []measure{{name: agedMeasure, systems: []string{"varve"},
		operation: &operation{run: measureAged, shown: shown},
		about: "three brokers with ten years of synthetic history, against the same with a hundredth of it: start, " +
			"failover, first records, console, commands, backup, restore, and the size of Postgres"}}
}

func measureAged(o options, dir string, report func(figures)) error {
	if *agedPartitions < agedBrokers || *agedSegments < agedFactor**agedPartitions ||
		*agedFiles < agedFactor*agedBrokers {
		return fmt.Errorf("give at least %d -aged-partitions, %d -aged-segments for each of them, and %d -aged-files",
			agedBrokers, agedFactor, agedFactor*agedBrokers)
	}
	runs := make([]figures, o.pairs)
	for i := range runs {
		runs[i] = figures{}
	}
	segments := *agedSegments / *agedPartitions
	measure := func(age string, divisor int) error {
		c := &agedCluster{history: history{opt: o.history.opt, binary: o.varve}, topic: &aged.Topic{Name: "aged",
			Segments: segments / divisor, Span: agedYears * 365 * 24 * time.Hour / time.Duration(segments),
			Files: *agedFiles / divisor, Writers: agedBrokers}}
		c.note = func(figure string, value float64) {
			runs[c.run][age+": "+figure] = value
			fmt.Printf("%s %s: %s: %s\n", time.Now().Format(time.TimeOnly), age, figure, number(value))
		}
		err := c.build(filepath.Join(dir, age))
		for ; err == nil && c.run < o.pairs; c.run++ {
			err = inOrder(c.stopAll, c.measureStart, c.balance, c.measureFirstRecords, c.measureViews,
				c.measureFailover)
		}
		return errors.Join(err, errors.Join(slices.Collect(maps.Values(c.failedViews))...), c.killAll(), c.end())
	}
	err := errors.Join(measure("young", agedFactor), measure("aged", 1))
	for _, f := range runs {
		report(f)
	}
	return err
}

// inOrder calls steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// timed notes the seconds that steps take.
func (c *agedCluster) timed(figure string, steps ...func() error) error {
	began := time.Now()
	if err := inOrder(steps...); err != nil {
		return fmt.Errorf("%s: %w", figure, err)
	}
	c.note(figure, time.Since(began).Seconds())
	return nil
}

func (c *agedCluster) measureStart() error { return c.timed(agedStart, c.startAll, c.awaitLeaders) }

func (c *agedCluster) measureFailover() error {
	if err := c.timed(agedFailover, c.brokers[agedBrokers-1].TryKill, c.awaitLeaders); err != nil {
		return err
	}
	return inOrder(c.startAll, c.balance)
}

// measureFirstRecords reads at random places, and in each partition once if there are enough.
func (c *agedCluster) measureFirstRecords() error {
	const reads = 21
	leaders, err := c.leaders()
	if err != nil {
		return err
	}
	t, order, took := c.topic, rand.Perm(len(leaders)), map[string]latencies{}
	for i, figure := range slices.Repeat([]string{agedOffset, agedTime}, reads) {
		p, offset := int32(order[i%len(order)]), rand.N(int64(t.Segments*t.Batches))*aged.BatchRecords
		began := time.Now()
		if figure == agedTime {
			if err := c.expectOffset(leaders[p], []int32{p}, t.Time(offset), offset); err != nil {
				return err
			}
		}
		if err := awaitRecord(leaders[p], t.Name, p, offset); err != nil {
			return err
		}
		took[figure] = append(took[figure], time.Since(began))
	}
	for figure, all := range took {
		c.note(figure, all.quantile(.5))
	}
	return nil
}

// measureViews goes on after a view that fails: the cluster took long to build.
func (c *agedCluster) measureViews() error {
	for _, view := range agedViews {
		if err := c.timed(viewFigure(view), func() error { return c.show(view) }); err != nil {
			c.failedViews[view] = err
		}
	}
	return nil
}

func (c *agedCluster) show(view string) error {
	if !strings.HasPrefix(view, "/") {
		_, err := c.varve(strings.Fields(view)...)
		return err
	}
	response, err := http.Get("http://" + c.brokers[0].HTTP + view)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

//go:embed aged.tmpl
var agedText string

// renderAged returns what follows agedHeading.
func (p *page) renderAged() (string, error) {
	var rows []string
	r := p.aged[0]
	for _, figure := range r.measure.operation.shown {
		young, old := r.series("varve", "young: "+figure), r.series("varve", "aged: "+figure)
		rows = append(rows, fmt.Sprintf("| %s | %s | %s | %s |", figure, young, old,
			comparison{varve: old, other: young}.ratio()))
	}
	var b strings.Builder
	err := template.Must(template.New("").Parse(agedText)).Execute(&b, map[string]any{"Run": p.facts, "Rows": rows,
		"Partitions": *agedPartitions, "Segments": *agedSegments, "Files": *agedFiles, "Failures": failuresOf(p.aged),
		"Latency": flag.Lookup("store-latency").Value})
	return b.String(), err
}
