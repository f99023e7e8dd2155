package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An entry is what a table of the page has of one measure. Each names its own run, so that it can be replaced alone.
type entry struct {
	rows   []string
	run    string // when and how it was measured
	remark string // on its method or its failure; may be empty
}

// The lines of entries.
var (
	firstRowLine = regexp.MustCompile("^\\| `([a-z0-9-]+)`: ")
	runLine      = regexp.MustCompile("^\\* `([a-z0-9`, -]+)`: (.*)")
	remarkLine   = regexp.MustCompile("^\\* \\*\\*`([a-z0-9-]+)`\\.\\*\\* (.*)")
)

// parseEntries returns the entries of a page, by measure.
func parseEntries(text string) map[string]entry {
	entries := map[string]entry{}
	var current string // the measure of the last row
	for line := range strings.SplitSeq(text, "\n") {
		if match := firstRowLine.FindStringSubmatch(line); match != nil {
			current = match[1]
		} else if !strings.HasPrefix(line, "|  |") {
			current = ""
		}
		if current != "" {
			entries[current] = entry{rows: append(entries[current].rows, line)}
		}

		if match := runLine.FindStringSubmatch(line); match != nil {
			for name := range strings.SplitSeq(match[1], "`, `") {
				entries[name] = entry{rows: entries[name].rows, run: match[2]}
			}
		}
		if match := remarkLine.FindStringSubmatch(line); match != nil {
			e := entries[match[1]]
			e.remark = match[2]
			entries[match[1]] = e
		}
	}
	return entries
}

// renderTable returns the rows of those measures that have an entry, and below them their runs and remarks.
func renderTable(entries map[string]entry, header string, measures []measure) string {
	var rows, runs, remarks []string
	byRun := map[string][]string{}
	for _, m := range measures {
		e, ok := entries[m.name]
		if !ok {
			continue
		}
		rows = append(rows, e.rows...)
		if byRun[e.run] == nil {
			runs = append(runs, e.run)
		}
		byRun[e.run] = append(byRun[e.run], m.name)
		if e.remark != "" {
			remarks = append(remarks, fmt.Sprintf("* **`%s`.** %s", m.name, e.remark))
		}
	}
	if len(rows) == 0 {
		return notMeasuredYet
	}

	lines := []string{row(header), "|" + strings.Repeat("---|", strings.Count(header, "|")+1)}
	lines = append(append(lines, rows...), "")
	for _, run := range runs {
		lines = append(lines, fmt.Sprintf("* `%s`: %s", strings.Join(byRun[run], "`, `"), run))
	}
	return strings.Join(append(lines, remarks...), "\n")
}

const (
	notMeasuredYet = "Not measured yet."
	failureMark    = "**Not measured:** "
)

func row(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |" }

// entryOf returns the entry for a result of a load or an operation.
func (p *page) entryOf(r result) entry {
	m, runs := r.measure, len(r.bySystem["varve"])
	var e entry
	var remarks []string
	title := fmt.Sprintf("`%s`: %s", m.name, m.about)
	if m.load != nil {
		e.rows, e.run = loadRows(title, r), fmt.Sprintf("%d turns of %v", runs, p.facts["Length"])
	} else {
		e.rows, e.run = operationRows(title, r), fmt.Sprintf("%d runs", runs)
		remarks = append(remarks, m.operation.method)
	}

	versions := fmt.Sprint(p.facts["Varve"])
	if slices.Contains(m.systems, "kafka") {
		versions += fmt.Sprint(" and Kafka ", p.facts["Kafka"])
	}
	e.run += fmt.Sprintf(" on %v, `go run ./bench %v`, with %s, on %v cores (%v) and %v memory.", p.facts["Date"],
		p.facts["Command"], versions, p.facts["Cores"], p.facts["CPU"], p.facts["Memory"])

	if strings.HasSuffix(r.warmUp, notSteady) {
		remarks = append(remarks, "Kafka's warm-up: "+r.warmUp+".")
	}
	for _, failure := range failuresOf([]result{r}) {
		remarks = append(remarks, failureMark+failure)
	}
	e.remark = strings.TrimSpace(strings.Join(remarks, " "))
	return e
}

func loadRows(title string, r result) (rows []string) {
	l := r.measure.load
	cpu := r.series("varve", cpuEach).short()
	if !l.on.isSimulated() {
		cpu += " / " + r.series("kafka", cpuEach).short()
	}
	for _, figure := range l.shown {
		varve := r.series("varve", figure)
		cells := []string{title, figure, varve.String()}
		if l.on.isSimulated() {
			cells = append(cells, r.series(hardware, figure).String())
		} else {
			c := comparison{figure, varve, r.series("kafka", figure), "Kafka"}
			cells = append(cells, c.other.String(), c.ratio(), c.ahead())
		}
		if !slices.Contains(l.shown, cpuEach) {
			cells = append(cells, cpu)
		}
		rows = append(rows, row(cells...))
		title, cpu = "", ""
	}
	return rows
}

func operationRows(title string, r result) (rows []string) {
	op := r.measure.operation
	for _, figure := range op.shown {
		cells := []string{title, figure}
		for _, side := range op.sides {
			cells = append(cells, r.series("varve", sideFigure(side, figure)).String())
		}
		if len(op.sides) == 0 {
			cells = append(cells, r.series("varve", figure).String())
		}
		rows = append(rows, row(cells...))
		title = ""
	}
	return rows
}

// A comparison is one figure of Varve and of a peer.
type comparison struct {
	figure       string
	varve, other series
	peer         string
}

// ratio divides Varve's median by the other one.
func (c comparison) ratio() string {
	if len(c.varve) == 0 || len(c.other) == 0 {
		return "–"
	}
	return number(median(c.varve) / median(c.other))
}

// ahead names the system with the better median, and says if the turns leave that in doubt.
func (c comparison) ahead() string {
	switch c.ratio() {
	case "–":
		return "–"
	case "1.00":
		return "neither"
	}
	name := c.peer
	higherIsBetter := c.figure == perSecond || strings.HasSuffix(c.figure, mbPerSecond)
	if median(c.varve) > median(c.other) == higherIsBetter {
		name = "Varve"
	}
	if slices.Min(c.varve) <= slices.Max(c.other) && slices.Min(c.other) <= slices.Max(c.varve) {
		name += ", ranges overlap"
	}
	return name
}
