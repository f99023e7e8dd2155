package main

import (
	"fmt"
	"slices"
	"strings"
)

// A headline is a row of the page's first table.
type headline struct {
	task, about     string
	measure, figure string
	peer            string
	anchor          string // of its section; empty for a sustained load, whose section has its name
}

var headlines = []headline{
	{"writing", "three replicas, lz4 batches", "max-rf3", mbPerSecond, "Kafka", ""},
	{"", "single records", "max-single", mbPerSecond, "Kafka", ""},
	{"", "batches of 16 KiB", "max-batches", mbPerSecond, "Kafka", ""},
	{"", "single records to 1,000 partitions", "max-1000", mbPerSecond, "Kafka", ""},
	{"", "10 MB/s to 8 partitions", "live-8", p99, "Kafka", ""},
	{"", "10 MB/s to 1,000 partitions", "live-1000", p99, "Kafka", ""},
	{"replaying", "producers beside a replay", "live-replay", p99, "Kafka", ""},
	{"", "8 partitions from a slow store", "replay-8", mbPerSecond, "the store alone", "by-a-consumer"},
	{"", "the same with `--bucket`", "replay-bucket", mbPerSecond, "a broker", "without-a-broker"},
	{"searching", "`--where`", "search", searchFigure(selecting, mbPerSecond), "kcat with jq", "searching"},
	{"", "all records as JSON", "search", searchFigure(printingJSON, mbPerSecond), "`kcat -J`", "searching"},
	{"", "all values", "search", searchFigure(printingValues, mbPerSecond), "kcat", "searching"},
}

// renderSummary returns the page's first table. It has only ratios, of the figures in the rest of the page: text.
func renderSummary(text string) string {
	entries := parseEntries(text)
	lines := []string{row("task | load | figure | compared with | ratio | ahead"), "|---|---|---|---|---|---|"}
	for _, h := range headlines {
		c := comparison{figure: h.figure, peer: h.peer}
		anchor := h.anchor
		if anchor == "" {
			anchor = h.measure
			rows := strings.Split(sectionOf(text, sustainedHeading(h.measure)), "\n")
			column := slices.Index(cellsOf(rows, 0, "system"), h.figure)
			c.varve = parseCell(cellsOf(rows, 0, "Varve"), column)
			c.other = parseCell(cellsOf(rows, 0, h.peer), column)
		} else {
			cells := cellsOf(entries[h.measure].rows, 1, h.figure)
			c.varve, c.other = parseCell(cells, 2), parseCell(cells, 3)
		}

		unit := p99
		if h.figure != p99 {
			unit = mbPerSecond
		}
		ratio, ahead := c.ratio(), c.ahead()
		if len(c.varve) == 0 || len(c.other) == 0 {
			ratio = "not measured"
		}
		if h.measure == "replay-bucket" { // both sides are Varve
			ahead = strings.Replace(ahead, "Varve", "`--bucket`", 1)
		}
		lines = append(lines, row(h.task, fmt.Sprintf("[%s](#%s)", h.about, anchor), unit, h.peer, ratio, ahead))
	}
	return strings.Join(lines, "\n")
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
