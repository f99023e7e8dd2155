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
	"strconv"
	"strings"
	"text/template"
	"time"
)

//go:embed page.tmpl
var pageText string

// A page is docs/benchmarks.md, with the results of one run.
type page struct {
	facts     map[string]any
	sustained []result
	rows      []result // of loads and operations
	registry  []result
	tables    []result
	mirror    []result
	paths     []result
	producers []result
	aged      []result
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
		"Date":    time.Now().UTC().Format(runTimeLayout),
		"Command": absolutePath.ReplaceAllString(strings.Join(os.Args[1:], " "), ""),
		"Varve":   firstLine(o.varve, "version"), "Kafka": firstLine(o.kafka, "version"),
		"FileSystem": firstLine("findmnt", "-no", "FSTYPE", "-T", o.dir),
		"Cores":      runtime.NumCPU(), "CPU": procValue("cpuinfo", `model name\s*: (.*)`), "Memory": memory,
		"Pairs": o.pairs, "Length": o.length,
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

// absolutePath matches directories, which mean nothing to a reader of the page.
var absolutePath = regexp.MustCompile(`\B/\S*/`)

// write updates the page at path, and the plots beside it.
func (p *page) write(path string) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	text, err := p.render(string(old))
	if err != nil {
		return err
	}
	return errors.Join(p.writePlots(filepath.Dir(path)), os.WriteFile(path, []byte(text), 0o644))
}

// render returns the page. Each measure names its own run there, so those without a new result stay as in old.
func (p *page) render(old string) (string, error) {
	entries := parseEntries(old)
	for _, r := range p.rows {
		entries[r.measure.name] = p.entryOf(r)
	}
	parts, err := p.renderParts(old)
	if err != nil {
		return "", err
	}

	const summary = "<summary>" // it is computed from the rest
	table := func(header string, measures []measure) string { return renderTable(entries, header, measures) }
	var b strings.Builder
	err = template.Must(template.New("").Funcs(template.FuncMap{"table": table}).Parse(pageText)).Execute(&b,
		map[string]any{
			"Summary": summary, "Sustained": p.renderSustained(old), "Parts": parts,
			"SlowStore": slowStoreLoads(), "BucketReplay": []measure{bucketReplayMeasure()},
			"SlowGroup": []measure{slowGroupMeasure()},
			"Searches":  searchRows(), "Search": []measure{searchMeasure()},
			"Codecs": codecLoads(), "Transactions": transactionLoads(), "SlowDisk": slowDiskLoads(),
			"Queues": queues(), "Operations": operations(),
		})
	return strings.Replace(b.String(), summary, renderSummary(b.String()), 1), err
}

// renderParts returns the sections that have one measure and a template each.
func (p *page) renderParts(old string) (text string, err error) {
	for _, part := range []struct {
		heading string
		results []result
		render  func() (string, error)
	}{
		{registryHeading, p.registry, p.renderRegistry},
		{tablesHeading, p.tables, p.renderTables},
		{mirrorHeading, p.mirror, p.renderMirror},
		{pathsHeading, p.paths, p.renderPaths},
		{producersHeading, p.producers, p.renderProducers},
		{agedHeading, p.aged, p.renderAged},
	} {
		section := sectionOf(old, part.heading)
		if len(part.results) > 0 {
			if section, err = part.render(); err != nil {
				return "", err
			}
		}
		if section != "" {
			text += part.heading + section
		}
	}
	return text, nil
}

// sectionOf returns what is between a heading, given with the line breaks around it, and the next one.
func sectionOf(text, heading string) string {
	_, section, _ := strings.Cut(text, heading)
	section, _, _ = strings.Cut(section, "\n#")
	return section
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
