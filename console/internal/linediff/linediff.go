// Package linediff compares two texts line by line.
package linediff

import "slices"

// maxEdits bounds time and memory. Texts that differ more are shown as replaced whole.
const maxEdits = 1000

// A Line is in one text or in both. Its numbers count from 1, and are 0 in a text that lacks it.
type Line struct {
	Old, New int
	Text     string
}

// Diff returns the lines of both texts with the fewest changes, by Myers's algorithm.
func Diff(before, after []string) (lines []Line) {
	// reached[d][i] is how many lines of before are passed with d edits, i of them removals.
	var reached [][]int
	for d := range maxEdits + 1 {
		reached = append(reached, make([]int, d+1))
		for i := range d + 1 {
			x, _ := lastEdit(reached, d, i)
			y := x + d - 2*i
			for x < len(before) && y < len(after) && before[x] == after[y] {
				x, y = x+1, y+1
			}
			if reached[d][i] = x; x == len(before) && y == len(after) {
				return backtrack(before, after, reached, i)
			}
		}
	}
	for i, text := range before {
		lines = append(lines, Line{Old: i + 1, Text: text})
	}
	for i, text := range after {
		lines = append(lines, Line{New: i + 1, Text: text})
	}
	return lines
}

// lastEdit returns the position in the old text behind the last edit on the way to reached[d][i].
func lastEdit(reached [][]int, d, i int) (x int, removal bool) {
	switch {
	case d == 0:
		return 0, false
	case i == 0 || i < d && reached[d-1][i-1] < reached[d-1][i]:
		return reached[d-1][i], false
	}
	return reached[d-1][i-1] + 1, true
}

func backtrack(before, after []string, reached [][]int, i int) (lines []Line) {
	for d := len(reached) - 1; d >= 0; d-- {
		start, removal := lastEdit(reached, d, i)
		shift := d - 2*i
		for x := reached[d][i]; x > start; x-- {
			lines = append(lines, Line{x, x + shift, before[x-1]})
		}
		if removal {
			lines = append(lines, Line{Old: start, Text: before[start-1]})
			i--
		} else if d > 0 {
			lines = append(lines, Line{New: start + shift, Text: after[start+shift-1]})
		}
	}
	slices.Reverse(lines)
	return lines
}

// Collapse replaces each run of lines that are more than context lines from a change by one zero Line. It returns
// nil if nothing has changed.
func Collapse(lines []Line, context int) (kept []Line) {
	changed := func(l Line) bool { return l.Old == 0 || l.New == 0 }
	if !slices.ContainsFunc(lines, changed) {
		return nil
	}
	for i, line := range lines {
		if !slices.ContainsFunc(lines[max(0, i-context):min(len(lines), i+context+1)], changed) {
			line = Line{}
		}
		kept = append(kept, line)
	}
	return slices.Compact(kept)
}
