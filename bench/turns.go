package main

import (
	"math/bits"
	"slices"
)

// The speed of a small virtual machine drifts by more than the few percent that some measures have
// to show. These measures give two sides many short turns. Turns 2n and 2n+1 are a pair, in which
// each side has one, and both find the machine in nearly the same state.

// sideOf returns which side has a turn: 0 or 1. The order (0, 1, 1, 0, 1, 0, 0, 1, …, by Thue and
// Morse) has no period. So what the broker does once a second does not always hit the same side.
func sideOf(turn int) int { return bits.OnesCount(uint(turn)) % 2 }

// medianPercent returns what a is in percent of b, for the median of the pairs a[i], b[i]. A stall
// of the disk, which spoils a few turns, hardly moves it.
func medianPercent(a, b []float64) float64 {
	percents := make([]float64, len(a))
	for i := range a {
		percents[i] = 100 * a[i] / b[i]
	}
	return median(percents)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
