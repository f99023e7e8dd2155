package jobs

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var errBroken = errors.New("broken")

// bubble runs a parallel test with a fake clock.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// advance lets d pass, and returns when all goroutines wait.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// A fixture runs jobs until its test ends. It is their log handler.
type fixture struct {
	slog.Handler
	t       *testing.T
	reg     *prometheus.Registry
	standby atomic.Bool

	mu     sync.Mutex
	logged []string
	result error // of the runs of job
	runs   []time.Time
}

func newFixture(t *testing.T) *fixture { return &fixture{t: t, reg: prometheus.NewRegistry()} }

func (f *fixture) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (f *fixture) WithAttrs([]slog.Attr) slog.Handler           { return f }
func (f *fixture) Handle(_ context.Context, r slog.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logged = append(f.logged, r.Level.String()+" "+r.Message)
	return nil
}

// start gives jobs to a new runner. One without RunOnce notes its runs, and returns f.result.
func (f *fixture) start(jobs ...Job) {
	for i := range jobs {
		if jobs[i].RunOnce == nil {
			jobs[i].RunOnce = f.runOnce
		}
	}
	r := NewRunner(Config{Logger: slog.New(f), Registerer: f.reg,
		IsController: func(context.Context) bool { return !f.standby.Load() }})
	var running sync.WaitGroup
	running.Go(func() { r.Run(f.t.Context(), jobs...) })
	f.t.Cleanup(running.Wait)
	synctest.Wait()
}

func (f *fixture) runOnce(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs = append(f.runs, time.Now())
	return f.result
}

// runFor lets d pass while runs have a result. It returns their times, and what was logged.
func (f *fixture) runFor(d time.Duration, result error) (runs []time.Time, logged []string) {
	f.mu.Lock()
	f.result = result
	f.mu.Unlock()
	advance(d)

	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() { f.runs, f.logged = nil, nil }()
	return f.runs, f.logged
}

// series returns the values of a metric by the names of jobs.
func (f *fixture) series(metric string) map[string]float64 {
	families, err := f.reg.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == metric {
				values[m.Label[0].GetValue()] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return values
}

const (
	lastSuccess = "varve_job_last_success_timestamp_seconds"
	failures    = "varve_job_failures_total"
)

// pauses returns the shortest and the longest pause between runs.
func pauses(runs []time.Time) (shortest, longest time.Duration) {
	var all []time.Duration
	for i := range runs[1:] {
		all = append(all, runs[i+1].Sub(runs[i]))
	}
	return slices.Min(all), slices.Max(all)
}

func TestPausesVaryByATenthAlsoAfterFailures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		f.start(Job{Name: "a", Every: 20 * time.Second})
		for _, result := range []error{nil, errBroken} {
			runs, _ := f.runFor(time.Hour, result)
			if lo, hi := pauses(runs); lo < 19*time.Second || hi > 21*time.Second || lo == hi {
				t.Errorf("runs that return %v: pauses from %v to %v", result, lo, hi)
			}
		}
	})
}

func TestFailuresBackOffUntilASuccess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		f.start(Job{Name: "a", Every: time.Second, MaxBackoff: 5 * time.Second})
		f.runFor(time.Minute, errBroken)
		runs, _ := f.runFor(time.Minute, errBroken)
		if lo, hi := pauses(runs); lo != 5*time.Second || hi != lo {
			t.Errorf("after many failures: pauses from %v to %v", lo, hi)
		}
		runs, _ = f.runFor(time.Minute, nil)
		if _, hi := pauses(runs); hi > 2*time.Second {
			t.Errorf("after a success: pauses of up to %v", hi)
		}
	})
}

func TestARareJobIsRetriedSoon(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		f.start(Job{Name: "a", Every: time.Minute, Retry: 2 * time.Second})
		f.runFor(time.Second, nil)
		runs, _ := f.runFor(10*time.Minute, errBroken)
		if lo, hi := pauses(runs); lo > 3*time.Second || hi < 55*time.Second || len(runs) > 15 {
			t.Errorf("%d runs, with pauses from %v to %v", len(runs), lo, hi)
		}
	})
}

func TestBackoffDoublesUpToABound(t *testing.T) {
	t.Parallel()
	for failures, limit := range map[int]float64{1: 0, 2: 1, 3: 2, 5: 8, 6: 16, 1000: 16} {
		for range 100 {
			if d := backoff(failures, time.Minute); d.Minutes() < limit/2 || d.Minutes() > limit {
				t.Fatalf("%v after %d failures", d, failures)
			}
			if d := min(backoff(max(2, failures), math.MaxInt64), jitter(math.MaxInt64)); d < math.MaxInt64/2 {
				t.Fatalf("the longest interval becomes %v", d)
			}
		}
	}
}

func TestADelayedJobRunsWhenItIsWoken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		wake := NewSignal()
		f.start(Job{Name: "a", Every: time.Hour, Delayed: true, Wake: wake})
		if runs, _ := f.runFor(time.Minute, nil); len(runs) != 0 {
			t.Errorf("%d runs before the first pause is over", len(runs))
		}
		wake.Notify()
		if runs, _ := f.runFor(time.Minute, nil); len(runs) != 1 {
			t.Errorf("%d runs after a wake-up", len(runs))
		}
	})
}

func TestAJobThatHangsHoldsUpOnlyItself(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		var begun, ended atomic.Int32
		t.Cleanup(func() {
			if begun.Load() != 1 || ended.Load() != 1 || f.series(failures)["hangs"] != 0 {
				t.Errorf("%d runs begun, %d ended, failures: %v", begun.Load(), ended.Load(), f.series(failures))
			}
		})
		f.start(Job{Name: "hangs", Every: time.Second, RunOnce: func(ctx context.Context) error {
			begun.Add(1)
			<-ctx.Done()
			<-time.After(time.Hour)
			ended.Add(1)
			return ctx.Err()
		}}, Job{Name: "a", Every: time.Second})
		if runs, _ := f.runFor(time.Minute, nil); len(runs) < 50 {
			t.Errorf("%d runs", len(runs))
		}
	})
}

func TestMetricsOfRunnersThatShareARegistry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		for name, result := range map[string]error{"succeeds": nil, "fails": errBroken, "skips": ErrSkipped} {
			f.start(Job{Name: name, Every: time.Hour, RunOnce: func(context.Context) error { return result }})
		}
		if got := f.series(lastSuccess); !maps.Equal(got, map[string]float64{"succeeds": float64(time.Now().Unix())}) {
			t.Errorf("last successes: %v", got)
		}
		if got := f.series(failures); !maps.Equal(got, map[string]float64{"succeeds": 0, "fails": 1, "skips": 0}) {
			t.Errorf("failures: %v", got)
		}
	})
}

func TestOnlyTheControllerRunsItsJobs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFixture(t)
		var standbys atomic.Int32
		f.start(Job{Name: "a", Every: time.Minute, Scope: Controller, Standby: func() { standbys.Add(1) }})
		f.standby.Store(true)
		runs, _ := f.runFor(90*time.Second, nil)
		if len(runs) != 1 || standbys.Load() != 1 || len(f.series(lastSuccess)) != 0 {
			t.Errorf("%d runs, %d on standby, last successes: %v", len(runs), standbys.Load(), f.series(lastSuccess))
		}
	})
}

func TestFailuresAreLoggedEveryTenMinutes(t *testing.T) {
	for warning, want := range map[string][][]string{
		"own": {{"WARN own"}, {"INFO a job succeeds again"}, {"WARN own", "WARN own"}, {"INFO a job succeeds again"}},
		"":    {nil, nil, {"WARN a job fails and will be tried again"}, {"INFO a job succeeds again"}},
	} {
		t.Run(warning, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFixture(t)
				f.start(Job{Name: "a", Every: time.Second, Warning: warning})
				for i, result := range []error{errBroken, nil, errBroken, nil} {
					if _, logged := f.runFor(time.Duration(i+1)*5*time.Minute, result); !slices.Equal(logged, want[i]) {
						t.Errorf("phase %d: %q, want %q", i, logged, want[i])
					}
				}
			})
		})
	}
}

func newPartitions() *Partitions[string] {
	return NewPartitions(time.Minute, func(key string) string { return key })
}

func TestASlowPartitionHoldsUpOnlyItsSlot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f, p, limit := newFixture(t), newPartitions(), NewLimit(2)
		var slow atomic.Int32
		var keys atomic.Pointer[[]string]
		keys.Store(&[]string{"slow", "fast"})
		f.start(Job{Name: "a", Every: time.Second, RunOnce: func(ctx context.Context) error {
			round := p.Round()
			for _, key := range *keys.Load() {
				round.Go(ctx, limit, key, 0, func() error {
					if key == "fast" {
						return f.runOnce(ctx)
					}
					slow.Add(1)
					<-ctx.Done()
					return nil
				})
			}
			return round.Wait(ctx)
		}})
		if runs, _ := f.runFor(time.Minute, nil); len(runs) < 50 || slow.Load() != 1 || limit.Saturated() {
			t.Errorf("%d fast runs beside %d slow ones, saturated: %t", len(runs), slow.Load(), limit.Saturated())
		}

		keys.Store(&[]string{"slow", "slower", "fast"})
		if runs, _ := f.runFor(time.Minute, nil); len(runs) > 0 || !limit.Saturated() || !p.Running("slower") {
			t.Errorf("%d fast runs while all slots are taken, saturated: %t", len(runs), limit.Saturated())
		}
	})
}

func TestARoundEndsWithItsWork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		round, limit := newPartitions().Round(), NewLimit(2)
		for i, key := range []string{"a", "b"} {
			round.Go(t.Context(), limit, key, 0, func() error {
				<-time.After(time.Duration(i+1) * time.Hour)
				return errBroken
			})
		}
		if err := round.Wait(t.Context()); !errors.Is(err, errBroken) ||
			err.Error() != "2 partitions, for example b: broken" {
			t.Error(err)
		}
	})
}

func TestAPartitionBacksOffUntilItsStateEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPartitions()
		try := func(when string, epoch int32, result error, want bool) {
			t.Helper()
			round, ran := p.Round(), false
			round.Do(t.Context(), "a", epoch, func() error { ran = true; return result })
			err := round.Wait(t.Context())
			if fails := result != nil || !want; ran != want || (err != nil) != fails || (p.Failing() == 1) != fails {
				t.Fatalf("%s: ran: %t, %d failing, %v", when, ran, p.Failing(), err)
			}
		}
		backOff := func(when string, epoch int32) {
			t.Helper()
			try(when, epoch, errBroken, true)
			try("after one failure", epoch, errBroken, true)
			try("after two failures", epoch, nil, false)
		}

		backOff("at first", 1)
		backOff("in a new leader epoch", 2)
		p.RetainOnly(func(string) bool { return false })
		backOff("after the partition was forgotten", 2)
		advance(time.Minute)
		try("after the backoff", 2, nil, true)
		backOff("after a success", 2)
	})
}
