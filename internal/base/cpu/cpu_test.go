package cpu

import (
	"runtime"
	"testing"
)

// Not parallel: it changes the process.
func TestSpareProcsRespectTheUserAndQuotas(t *testing.T) {
	defer func(n int) { cores = n }(cores)
	defer runtime.GOMAXPROCS(cores)
	all := runtime.NumCPU()
	for _, c := range []struct {
		variable      string
		initial, want int
	}{{"", all, all + 2}, {"2", all, all}, {"", all - 1, all - 1}} {
		if cores = c.initial; cores == 0 {
			continue
		}
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(cores)
		AddSpareProcs()
		if got := runtime.GOMAXPROCS(0); got != c.want || Cores() != c.initial {
			t.Errorf("%+v: GOMAXPROCS is %d, with %d cores", c, got, Cores())
		}
	}
}
