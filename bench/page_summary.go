package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A headline is a row of the page's first table.
type headline struct {
	measure, figure string
	peer            string
	title, anchor   string // of its row and its section; empty for a sustained load, which has its own
}

var headlines = []headline{
	{measure: "max-java", figure: mbPerSecond, peer: "Kafka"},
	{measure: "max-librdkafka", figure: mbPerSecond, peer: "Kafka"},
	{measure: "max-rf3", figure: mbPerSecond, peer: "Kafka"},
	{measure: "max-single", figure: mbPerSecond, peer: "Kafka"},
	{measure: "max-batches", figure: mbPerSecond, peer: "Kafka"},
	{measure: "live-8", figure: p99, peer: "Kafka"},
	{measure: "replay-8", figure: mbPerSecond, peer: "the store alone",
		title: "Replay of 8 partitions from a slow store", anchor: "by-a-consumer"},
}

// headlineMeasures are the measures of the page's first table.
func headlineMeasures() []measure {
	return slices.DeleteFunc(pageMeasures(), func(m measure) bool {
		return !slices.ContainsFunc(headlines, func(h headline) bool { return h.measure == m.name })
	})
}

// runTimeLayout is how the page says when a run began, which tells runs apart.
const runTimeLayout = "2006-01-02 at 15:04:05 UTC"

// runText matches when a run began, and its versions and machine: in a sustained load's section, or in an entry.
var runText = regexp.MustCompile(`on ([\d-]+ at [\d:]+ UTC)(?::\n|, .*, with )(.*)`)

// A summaryRow is what the rest of the page has for a headline.
type summaryRow struct {
	headline
	compared     comparison
	uncompressed series // Varve's figure with varve.tier.compression=none
	began, setup string // of its run; empty if it has failed or is unknown
}

// renderSummary returns the page's first table, from the figures in the rest of the page: text. It has only those of
// one run, because a machine's speed and the code differ between runs.
func renderSummary(text string) string {
	var rows []summaryRow
	for _, h := range headlines {
		rows = append(rows, h.findIn(text))
	}
	run := mainRun(rows)
	if run.began == "" {
		return notMeasuredYet
	}

	lines := []string{
		fmt.Sprintf("One run, begun on %s:\n%s\n", run.began, run.setup),
		row("load | figure | compared with | Varve | ratio | ahead | Varve, no compression | ratio | ahead"),
		"|" + strings.Repeat("---|", 9),
	}
	for _, r := range rows {
		cells := []string{fmt.Sprintf("[%s](#%s)", r.title, r.anchor), r.figure}
		if r.began == run.began {
			cells = append(cells, r.figureCells()...)
		} else {
			cells = append(cells, r.peer, "not measured in this run", "–", "–", "–", "–", "–")
		}
		lines = append(lines, row(cells...))
	}
	return strings.Join(lines, "\n")
}

// mainRun returns the first row of the run that has most rows. Of several such runs it takes the newest.
func mainRun(rows []summaryRow) (best summaryRow) {
	counts := map[string]int{}
	for _, r := range rows {
		if r.began != "" {
			counts[r.began]++
		}
	}

	for _, r := range rows {
		own, most := counts[r.began], counts[best.began]
		if own > most || own == most && r.began > best.began {
			best = r
		}
	}
	return best
}

// figureCells returns the cells of a row from "compared with" on.
func (r summaryRow) figureCells() []string {
	c := r.compared
	cells := []string{c.peer + ": " + c.other.short(), c.varve.short(), c.ratio(), c.ahead()}
	if len(r.uncompressed) == 0 {
		return append(cells, "–", "–", "–")
	}
	c.varve = r.uncompressed
	return append(cells, c.varve.short(), c.ratio(), c.ahead())
}

// findIn reads the row of h from a page.
func (h headline) findIn(text string) summaryRow {
	r := summaryRow{headline: h, compared: comparison{figure: h.figure, peer: h.peer}}
	var about string // names the run, and any failure
	if m, ok := sustainedNamed(h.measure); ok {
		r.title, r.anchor = m.sustained.title, sustainedAnchor(m)
		about = sustainedSection(text, m)
		rows := strings.Split(about, "\n")
		column := slices.Index(cellsOf(rows, 0, "system"), h.figure)
		of := func(title string) series { return parseCell(cellsOf(rows, 0, title), column) }
		r.compared.varve, r.compared.other = of(variants["varve"].title), of(h.peer)
		r.uncompressed = of(variants["varve-raw"].title)
	} else {
		e := parseEntries(text)[h.measure]
		about = e.run + "\n" + e.remark
		cells := cellsOf(e.rows, 1, h.figure)
		r.compared.varve, r.compared.other = parseCell(cells, 2), parseCell(cells, 3)
	}

	if match := runText.FindStringSubmatch(about); match != nil && !strings.Contains(about, failureMark) {
		r.began, r.setup = match[1], match[2]
	}
	return r
}

// cellsOf returns the cells of the first row that has want in a column; nil: there is none.
func cellsOf(rows []string, column int, want string) []string {
	for _, line := range rows {
		cells := strings.Split(strings.TrimSuffix(strings.TrimPrefix(line, "| "), " |"), " | ")
		if column < len(cells) && cells[column] == want {
			return cells
		}
	}
	return nil
}

// parseCell returns a series with the median and the range that a cell shows. It is empty if the cell has none.
func parseCell(cells []string, column int) series {
	if column < 0 || column >= len(cells) {
		return nil
	}
	s := make(series, 3)
	if _, err := fmt.Sscanf(cells[column], "**%f** (%f–%f)", &s[0], &s[1], &s[2]); err != nil {
		return nil
	}
	return s
}
