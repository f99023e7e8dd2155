package main

import (
	"fmt"
	"slices"
	"time"
)

const notSteady = "**not yet steady**"

// warmUp repeats turn until its figures are steady, within the given times. It says how that went.
func warmUp(turn func() (figures, error), least, most time.Duration) (string, error) {
	var rates, efficiencies []float64
	began := time.Now()
	for time.Since(began) < most {
		f, err := turn()
		if err != nil {
			return "", err
		}

		// Where the client sets the rate, only the CPU shows that the JVM still compiles.
		rates, efficiencies = append(rates, f[perSecond]), append(efficiencies, 1/f[cpuEach])
		if time.Since(began) >= least && steady(rates) && steady(efficiencies) {
			return fmt.Sprintf("%.0f s", time.Since(began).Seconds()), nil
		}
	}
	return fmt.Sprintf("%.0f s, %s", time.Since(began).Seconds(), notSteady), nil
}

// steady reports whether the last quarter of the values, and at least two, are at most 5 % above as
// many before them.
func steady(values []float64) bool {
	n := len(values)
	window := max(2, n/4)
	middle := func(end int) float64 { return slices.Sorted(slices.Values(values[end-window : end]))[window/2] }
	return n >= 2*window && middle(n) <= 1.05*middle(n-window)
}
