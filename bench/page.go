package main

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
)

//go:embed page.tmpl
var pageText string

// A page is docs/benchmarks.md, with the results of one run.
type page struct {
	facts      map[string]any
	sustained  []result
	results    []result
	queues     []result
	registry   []result
	tables     []result
	mirror     []result
	paths      []result
	aged       []result
	operations []result
}

func newPage(o options) *page {
	if o.out == "" {
		return &page{}
	}
	memory := "unknown"
	if kb, err := strconv.ParseFloat(procValue("meminfo", `MemTotal:\s*(\d+)`), 64); err == nil {
		memory = fmt.Sprintf("%.0f GiB of", kb/(1<<20))
	}
	return &page{facts: map[string]any{
		"Date":    time.Now().Format(time.DateOnly),
		"Command": absolutePath.ReplaceAllString(strings.Join(os.Args[1:], " "), ""),
		"Varve":   firstLine(o.varve, "version"), "Kafka": firstLine(o.kafka, "version"),
		"Java": firstLine("java", "--version"), "Kernel": firstLine("uname", "-sr"),
		"FileSystem": firstLine("findmnt", "-no", "FSTYPE", "-T", o.dir),
		"Cores":      runtime.NumCPU(), "CPU": procValue("cpuinfo", `model name\s*: (.*)`), "Memory": memory,
		"Pairs": o.pairs, "Length": o.length, "ReplayMB": o.sizeMB / 2, "Records": int(javaRate * o.length.Seconds()),
	}}
}

func firstLine(name string, args ...string) string {
	out, _ := exec.Command(name, args...).Output()
	line, _, _ := strings.Cut(string(out), "\n")
	return cmp.Or(line, "unknown")
}

func procValue(file, pattern string) string {
	raw, _ := os.ReadFile("/proc/" + file)
	if match := regexp.MustCompile(pattern).FindSubmatch(raw); match != nil {
		return string(match[1])
	}
	return "unknown"
}

// A section has the results of one setup, beside those of Kafka or of the hardware alone.
type section struct{ Title, Chart, Other, system string }

var sections = [...]section{
	oneBroker:    {"One broker", "pictures/bench-broker.svg", "Kafka", "kafka"},
	onSlowDisk:   {"A slow disk", "", "the disk alone", hardware},
	onSlowStore:  {"A slow store", "pictures/bench-store.svg", "the store alone", hardware},
	threeBrokers: {"Three replicas", "pictures/bench-replicas.svg", "Kafka", "kafka"},
}

// A comparison is one figure of one load.
type comparison struct {
	Name, About, Figure, CPU string
	Varve, Other             series
}

func (c comparison) higherIsBetter() bool { return c.Figure == perSecond || c.Figure == mbPerSecond }

// Ratio divides Varve's median by the other one.
func (c comparison) Ratio() string {
	if len(c.Varve) == 0 || len(c.Other) == 0 {
		return "–"
	}
	return number(median(c.Varve) / median(c.Other))
}

// Ahead names the system with the better median, and says if the turns leave that in doubt.
func (c comparison) Ahead() string {
	switch c.Ratio() {
	case "–":
		return "–"
	case "1.00":
		return "neither"
	}
	name := "Kafka"
	if median(c.Varve) > median(c.Other) == c.higherIsBetter() {
		name = "Varve"
	}
	if slices.Min(c.Varve) <= slices.Max(c.Other) && slices.Min(c.Other) <= slices.Max(c.Varve) {
		name += ", ranges overlap"
	}
	return name
}

func comparisons(results []result, on setup) (all []comparison) {
	for _, r := range results {
		if r.measure.load.on != on {
			continue
		}
		var cpu []string
		for _, system := range r.measure.systems {
			cpu = append(cpu, r.series(system, cpuEach).short())
		}
		for _, figure := range r.measure.load.shown {
			all = append(all, comparison{r.measure.name, r.measure.about, figure, strings.Join(cpu, " / "),
				r.series("varve", figure), r.series(sections[on].system, figure)})
			cpu = nil
		}
	}
	return all
}

// short returns the median alone.
func (s series) short() string {
	if len(s) == 0 {
		return "not measured"
	}
	return number(median(s))
}

// disk describes the limits of a setup's disk.
func (p *page) disk(on setup) string {
	for _, r := range p.results {
		if r.measure.load.on == on && len(r.series(hardware, syncTime)) > 0 {
			return fmt.Sprintf("%s MB/s; %s random writes of 4 KiB a second; %s ms to write and sync",
				r.series(hardware, mbPerSecond), r.series(hardware, deviceWrites), r.series(hardware, syncTime))
		}
	}
	return "not measured"
}

// absolutePath matches directories, which mean nothing to a reader of the page.
var absolutePath = regexp.MustCompile(`\B/\S*/`)

// write updates the page at path. Its parts name their own runs, so one without new results stays as it is.
func (p *page) write(path string) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	loads, tables := string(old), ""
	var failures []error
	for _, part := range []struct { // from the end of the page
		heading string
		results []result
		render  func() (string, error)
	}{
		{operationsHeading, p.operations, p.renderOperations},
		{agedHeading, p.aged, p.renderAged},
		{pathsHeading, p.paths, p.renderPaths},
		{mirrorHeading, p.mirror, p.renderMirror},
		{tablesHeading, p.tables, p.renderTables},
		{registryHeading, p.registry, p.renderRegistry},
		{queuesHeading, p.queues, p.renderQueues},
		{loadsHeading, p.results, func() (string, error) { return p.renderLoads(filepath.Dir(path)) }},
	} {
		var table string
		loads, table, _ = strings.Cut(loads, part.heading)
		if len(part.results) > 0 {
			table, err = part.render()
			failures = append(failures, err)
		}
		if table != "" {
			tables = part.heading + table + tables
		}
	}
	loads, err = p.renderSustained(filepath.Dir(path), loads)
	return errors.Join(append(failures, err, os.WriteFile(path, []byte(loads+tables), 0o644))...)
}

// failuresOf returns one line for each result that lacks runs.
func failuresOf(results []result) (lines []string) {
	for _, r := range results {
		if r.err != nil {
			why, _, _ := strings.Cut(r.err.Error(), "\n")
			lines = append(lines, absolutePath.ReplaceAllString(why, ""))
		}
	}
	return lines
}

func warmUpsOf(results []result) string {
	var warmUps []string
	for _, r := range results {
		if r.warmUp != "" {
			warmUps = append(warmUps, fmt.Sprintf("`%s` %s", r.measure.name, r.warmUp))
		}
	}
	return cmp.Or(strings.Join(warmUps, "; "), "none")
}

const queuesHeading = "\n## Queues\n"

//go:embed queues.tmpl
var queuesText string

// renderQueues returns what follows queuesHeading.
func (p *page) renderQueues() (string, error) {
	var b strings.Builder
	err := template.Must(template.New("").Parse(queuesText)).Execute(&b, map[string]any{
		"Run": p.facts, "Rows": append(comparisons(p.queues, oneBroker), comparisons(p.queues, threeBrokers)...),
		"WarmUps": warmUpsOf(p.queues), "Failures": failuresOf(p.queues)})
	return b.String(), err
}

const loadsHeading = "\n## Short turns\n"

// renderLoads returns what follows loadsHeading, and writes its charts below dir.
func (p *page) renderLoads(dir string) (string, error) {
	err := os.MkdirAll(filepath.Join(dir, "pictures"), 0o755)
	var tables []map[string]any
	for _, on := range []setup{oneBroker, threeBrokers, onSlowDisk, onSlowStore} {
		s, rows := sections[on], comparisons(p.results, on)
		if len(rows) == 0 {
			continue
		}
		tables = append(tables, map[string]any{"Section": s, "Rows": rows, "Kafka": s.system != hardware})
		if s.Chart != "" {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, s.Chart), chart(s, rows), 0o644))
		}
	}

	var b strings.Builder
	err = errors.Join(err, template.Must(template.New("").Parse(pageText)).Execute(&b, map[string]any{
		"Run": p.facts, "Tables": tables, "Disk": p.disk(oneBroker), "SlowDisk": p.disk(onSlowDisk),
		"WarmUps": warmUpsOf(p.results), "Failures": failuresOf(p.results)}))
	return b.String(), err
}

// renderSideBySide fills a template with the rows of one operation, whose figures are named "SIDE: FIGURE".
func (p *page) renderSideBySide(text string, results []result, sides ...string) (string, error) {
	var rows []string
	r := results[0]
	for _, figure := range r.measure.operation.shown {
		row := "| " + strings.TrimPrefix(figure, ": ")
		for _, side := range sides {
			row += fmt.Sprint(" | ", r.series("varve", side+figure))
		}
		rows = append(rows, row+" |")
	}
	var b strings.Builder
	err := template.Must(template.New("").Parse(text)).Execute(&b, map[string]any{"Run": p.facts, "Rows": rows,
		"Runs": len(r.bySystem["varve"]), "Failures": failuresOf(results)})
	return b.String(), err
}
