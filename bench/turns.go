package main

import (
	"math/bits"
	"slices"
	"time"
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

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// shortTurn is the length of a turn where latencies are compared.
const shortTurn = 250 * time.Millisecond

// The sides of short turns: the producers have the broker to themselves, or other work goes on.
const (
	quiet = iota
	disturbed
)

// compareTurns returns the latencies of quiet turns, and of disturbed ones. The figures call these
// by what goes on in them: work.
func compareTurns(requests []pacedRequest, turns int, work string) figures {
	byTurn := make([]latencies, turns)
	for _, r := range requests {
		turn := r.due / shortTurn
		byTurn[turn] = append(byTurn[turn], r.took)
	}

	var all [2]latencies
	var p99s [2][]float64
	for turn, times := range byTurn {
		side := sideOf(turn)
		all[side] = append(all[side], times...)
		p99s[side] = append(p99s[side], times.quantile(.99))
	}

	// One stall of the disk can decide the p99 of all requests, but not that of the median turn.
	// That one, however, would miss a rare stall that the work causes. So both are told.
	return figures{
		"p99 of a turn: quiet ms":        median(p99s[quiet]),
		"p99 of a turn: " + work + " ms": median(p99s[disturbed]),
		"p99 of a turn: % of quiet":      medianPercent(p99s[disturbed], p99s[quiet]),
		"p99 of all: quiet ms":           all[quiet].quantile(.99),
		"p99 of all: " + work + " ms":    all[disturbed].quantile(.99),
	}
}
