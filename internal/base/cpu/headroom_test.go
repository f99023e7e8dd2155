package cpu

import (
	"slices"
	"testing"
	"time"
)

// A second is what happens in one, in cores.
type second struct {
	others, spent, needed float64 // in the process's group
	neighbours            float64 // on the rest of the machine
	throttled             float64 // share of the periods
}

// verdicts returns for each second whether CPU is short after it (x) or not (-). 0 stands for no cores or no quota.
func verdicts(cores int, quota float64, seconds []second) (got string) {
	var h Headroom
	s := Sample{At: time.Unix(1000, 0), Usage: Usage{Cores: cores}}
	q := Quota{Cores: quota}
	note := func() {
		if quota > 0 {
			s.Quotas = []Quota{q}
		}
		h.Note(s)
	}
	cpuTime := func(cores float64) time.Duration { return time.Duration(cores * float64(time.Second)) }

	note()
	for _, load := range seconds {
		s.At = s.At.Add(time.Second)
		s.Idle += cpuTime(float64(cores) - load.others - load.spent - load.neighbours)
		s.Spent += cpuTime(load.spent)
		s.Needed += cpuTime(load.needed)
		q.Used += cpuTime(load.others + load.spent)
		q.Throttled += cpuTime(load.throttled)
		note()
		got += map[bool]string{false: "-", true: "x"}[h.IsShort()]
	}
	return got
}

func TestWhenCPUIsShort(t *testing.T) {
	t.Parallel()
	light := second{others: 0.4, needed: 0.1}
	full := second{others: 1.5, needed: 1}
	lasting := func(s second) []second { return slices.Repeat([]second{s}, 4) }
	for _, c := range []struct {
		name    string
		cores   int
		quota   float64
		seconds []second
		want    string
	}{
		{"a light load", 2, 0, lasting(light), "----"},
		{"a burst of the work", 2, 0, lasting(second{others: 0.4, spent: 1.2, needed: 0.1}), "----"},
		{"a core is idle", 2, 0, lasting(second{others: 0.9, needed: 0.1}), "----"},
		{"a small spike", 2, 0, []second{light, {others: 1.3}, light}, "---"},
		{"40 % are idle", 2, 0, lasting(second{others: 1.1, spent: 0.1, needed: 0.25}), "-xxx"},
		{"the work has yet to begin", 2, 0, lasting(second{others: 0.8, needed: 1.1}), "xxxx"},
		{"the work saves CPU", 2, 0, lasting(second{others: 0.7, spent: 0.4, needed: 1}), "xxxx"},
		{"a pause", 2, 0, []second{full, {}, {others: 1.1}, full}, "xxxx"},
		{"the load ends", 2, 0, append(lasting(full), lasting(light)...), "xxxxxx--"},
		{"a large machine", 16, 0, lasting(second{others: 10, needed: 3}), "----"},
		{"one core", 1, 0, lasting(light), "----"},
		{"busy neighbours", 16, 2, lasting(second{others: 0.4, neighbours: 15.5}), "xxxx"},
		{"a quota has room", 16, 1, lasting(second{others: 0.3, neighbours: 12}), "----"},
		{"a quota is used up", 16, 2, lasting(second{others: 1.8}), "xxxx"},
		{"requests are throttled", 16, 2, lasting(second{others: 0.8, throttled: 0.3}), "xxxx"},
		{"the work is throttled", 16, 1, lasting(second{others: 0.2, spent: 0.8, throttled: 1}), "----"},
		{"nothing is known", 0, 0, lasting(full), "----"},
	} {
		if got := verdicts(c.cores, c.quota, c.seconds); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestSamplesThatCannotBeCompared(t *testing.T) {
	t.Parallel()
	start := time.Unix(1000, 0)
	next := start.Add(time.Second)
	first := Sample{At: start, Usage: Usage{Cores: 4, Idle: time.Hour, Quotas: []Quota{{Group: "a", Cores: 2}}}}
	for name, s := range map[string]Sample{
		"the same time":  first,
		"another cpuset": {At: next, Usage: Usage{Cores: 2, Idle: time.Minute}},
		"another group":  {At: next, Usage: Usage{Quotas: []Quota{{Group: "b", Cores: 2, Used: time.Hour}}}},
		"another quota":  {At: next, Usage: Usage{Quotas: []Quota{{Group: "a", Cores: 1, Used: time.Second}}}},
	} {
		var h Headroom
		h.Note(first)
		h.Note(s)
		if h.IsShort() {
			t.Errorf("%s: CPU is short", name)
		}
	}
}
