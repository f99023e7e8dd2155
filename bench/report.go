package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A result is what the runs of one measure gave.
type result struct {
	measure  measure
	bySystem map[string][]figures // also of the disk or the store alone, as the system hardware
	warmUp   string               // how long that of Kafka took
	err      error                // why runs are missing

	// Of a sustained load: the length of a turn, and the p99 of each of its seconds.
	length    time.Duration
	timelines map[string][]series
}

// A series is one figure of several runs. It is empty if the figure is unknown.
type series []float64

func (r result) series(system, figure string) series { return seriesOf(r.bySystem[system], figure) }

func seriesOf(runs []figures, figure string) (s series) {
	for _, f := range runs {
		if v, ok := f[figure]; ok {
			s = append(s, v)
		}
	}
	return s
}

// dividedBy returns the ratios run by run. It is empty if one of them is unknown.
func (s series) dividedBy(other series) (ratios series) {
	if len(s) != len(other) || slices.Contains(other, 0) {
		return nil
	}
	for i := range s {
		ratios = append(ratios, s[i]/other[i])
	}
	return ratios
}

// String returns median (lowest–highest).
func (s series) String() string {
	if len(s) == 0 {
		return "not measured"
	}
	return fmt.Sprintf("**%s** (%s–%s)", number(median(s)), number(slices.Min(s)), number(slices.Max(s)))
}

// short returns the median alone.
func (s series) short() string {
	if len(s) == 0 {
		return "not measured"
	}
	return number(median(s))
}

// table has a row for each figure of each system.
func (r result) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n| %s | figure | median (lowest–highest) |\n|---|---|---|\n", r.measure.name)
	for _, system := range append(slices.Clone(r.measure.systems), hardware) {
		all := figures{}
		for _, f := range r.bySystem[system] {
			maps.Copy(all, f)
		}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", system, name, r.series(system, name))
		}
	}
	if r.err != nil {
		fmt.Fprintf(&b, "\nnot measured: %v\n", r.err)
	}
	return b.String() + "\n"
}

func number(v float64) string {
	switch {
	case v >= 100 || v <= -100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10 || v <= -10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}
