package cpu

import (
	"math"
	"slices"
	"time"
)

const (
	// CPU is spare while wantedCores are idle: one, with a margin for noise. Below two cores, wantedShare of them do.
	// Producers that saturate a broker leave up to 40 % of two cores idle, because they wait for syncs.
	wantedCores, wantedShare = 0.9, 0.45
	// throttledShare is the share of periods from which a quota counts as used up, whatever the average use is.
	throttledShare = 0.25
	// A shortage grows by a second each second in which no CPU is idle, and by up to maxShortfall seconds if more is
	// asked for than there is. It shrinks as fast while twice the wanted cores are idle. CPU is short from a shortage
	// of shortAfter on, until none is left.
	maxShortfall            = 2
	shortAfter, maxShortage = 300 * time.Millisecond, 1500 * time.Millisecond
)

// A Sample has the counters that a Headroom goes by, for one kind of background work.
type Sample struct {
	At time.Time
	Usage
	// Spent is the CPU time that the work has taken, and Needed what the input that has arrived for it takes at full
	// effort. Needed counts in place of Spent, so that neither the work's bursts nor its savings change the verdict.
	Spent, Needed time.Duration
}

// A Headroom tells from samples whether there is CPU to spare for background work at full effort. There is at first,
// and while nothing is known. It is not safe for concurrent use.
type Headroom struct {
	last     Sample
	shortage time.Duration
	short    bool
}

// IsShort reports whether the work should save CPU.
func (h *Headroom) IsShort() bool { return h.short }

// Note takes the next sample. It ignores one that is not newer than the last.
func (h *Headroom) Note(s Sample) {
	last := h.last
	if !s.At.After(last.At) {
		return
	}
	h.last = s
	if last.At.IsZero() {
		return
	}

	elapsed := min(s.At.Sub(last.At), time.Hour) // the product must not overflow
	h.shortage += time.Duration(shortfall(last, s) * float64(elapsed))
	h.shortage = min(max(h.shortage, 0), maxShortage)
	h.short = h.shortage >= shortAfter || h.short && h.shortage > 0
}

// shortfall returns which share of the wanted idle cores was missing between two samples, from -1 to maxShortfall.
func shortfall(from, to Sample) float64 {
	// A counter goes back when something that it adds up has gone.
	rate := func(before, after time.Duration) float64 {
		return float64(max(after-before, 0)) / float64(to.At.Sub(from.At))
	}
	spent := rate(from.Spent, to.Spent)

	// The tightest limit counts. One that has changed says nothing until the next sample.
	cores, idle := math.Inf(1), math.Inf(1)
	if to.Cores > 0 && to.Cores == from.Cores {
		cores = float64(to.Cores)
		idle = rate(from.Idle, to.Idle)
	}
	for _, quota := range to.Quotas {
		i := slices.IndexFunc(from.Quotas, func(q Quota) bool { return q.Group == quota.Group })
		if i < 0 || from.Quotas[i].Cores != quota.Cores {
			continue
		}
		cores = min(cores, quota.Cores)
		idle = min(idle, quota.Cores-rate(from.Quotas[i].Used, quota.Used))

		// The work's own bursts may exhaust a quota, too.
		if rate(from.Quotas[i].Throttled, quota.Throttled) >= throttledShare+spent/quota.Cores {
			idle = min(idle, 0)
		}
	}

	idle += spent - rate(from.Needed, to.Needed)
	wanted := min(wantedCores, wantedShare*cores)
	return min(max(1-idle/wanted, -1), maxShortfall)
}
