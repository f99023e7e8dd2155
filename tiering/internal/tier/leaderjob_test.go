package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/jobs"
	"varve/metadata"
)

type fakeLeader struct {
	LedPartition
	name              string
	epoch             int32
	deposed, unwanted bool
}

func (p *fakeLeader) Key() metadata.TopicPartition {
	return metadata.TopicPartition{Partition: int32(p.name[0])}
}

func (p *fakeLeader) Topic() string      { return p.name }
func (p *fakeLeader) Leading() bool      { return !p.deposed }
func (p *fakeLeader) LeaderEpoch() int32 { return p.epoch }

// A jobRig has the partitions a and b, and a job whose state counts its runs.
type jobRig struct {
	LeaderJob[int]
	a, b             fakeLeader
	refused          bool
	foreign, evicted bool // what the store would say, and what it has last said
	cancel           func()
	onA              func() error
	runs             []string
}

func (r *jobRig) Evicted() bool { return r.evicted }

func (r *jobRig) Confirm(context.Context) bool {
	r.evicted = r.foreign
	return !r.evicted
}

func (r *jobRig) led(yield func(LedPartition) bool) {
	for _, p := range []*fakeLeader{&r.a, &r.b} {
		if p.Leading() && !yield(p) {
			return
		}
	}
}

func (r *jobRig) run(_ context.Context, p LedPartition, _ int32, runs *int) error {
	*runs++
	r.runs = append(r.runs, fmt.Sprint(p.Topic(), *runs))
	if p == &r.a && r.onA != nil {
		return r.onA()
	}
	return nil
}

func newJobRig(reg *prometheus.Registry) *jobRig {
	r := &jobRig{a: fakeLeader{name: "a"}, b: fakeLeader{name: "b"}}
	failures := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "errors"}, []string{"task"})
	failures.WithLabelValues("test")
	reg.MustRegister(failures)

	r.LeaderJob = LeaderJob[int]{Name: "test", Needs: CurrentDatabase | OwnedBucket, Run: r.run,
		Runner: &Runner{Led: r.led, Refused: func() bool { return r.refused }, Ownership: r, Errors: failures,
			Log: slog.New(slog.DiscardHandler)},
		Attempts: jobs.NewPartitions(time.Hour, metadata.TopicPartition.String),
		Wants:    func(p LedPartition) bool { return !p.(*fakeLeader).unwanted }}
	return r
}

func TestLeaderJob(t *testing.T) {
	t.Parallel()
	errBroken := errors.New("broken")
	type change = func(*jobRig)
	same := func(*jobRig) {}
	// whileA has something happen during the run on a, which then returns err.
	whileA := func(happen change, err error) change {
		return func(r *jobRig) {
			r.onA = func() error {
				happen(r)
				return err
			}
		}
	}
	breakA := whileA(same, errBroken)
	newEpoch := func(r *jobRig) { r.a.epoch++ }
	depose := func(r *jobRig) { r.a.deposed = true }
	refuse := func(r *jobRig) { r.refused = true }
	evict := func(r *jobRig) { r.foreign, r.evicted = true, true }

	type pass struct {
		before change
		runs   string // the partitions, each with its state after the run
		err    error
	}
	for _, c := range []struct {
		name     string
		passes   []pass
		failures float64
	}{
		{"the state lasts", []pass{{same, "a1 b1", nil}, {same, "a2 b2", nil}}, 0},
		{"a new epoch", []pass{{same, "a1 b1", nil}, {newEpoch, "a1 b2", nil}}, 0},
		{"lost leadership", []pass{{same, "a1 b1", nil}, {depose, "b2", nil},
			{func(r *jobRig) { r.a.deposed = false }, "a1 b3", nil}}, 0},
		{"an unwanted partition", []pass{{same, "a1 b1", nil}, {func(r *jobRig) { r.a.unwanted = true }, "b2", nil},
			{func(r *jobRig) { r.a.unwanted = false }, "a1 b3", nil}}, 0},

		{"leadership ends during a run", []pass{{whileA(depose, errBroken), "a1 b1", nil}}, 0},
		{"the epoch ends during a run", []pass{{whileA(newEpoch, errBroken), "a1 b1", nil}, {same, "a1 b2", nil}}, 0},
		{"Postgres knows a later epoch", []pass{{whileA(same, kerr.FencedLeaderEpoch), "a1 b1", nil}}, 0},
		{"a deleted topic", []pass{{whileA(same, kerr.UnknownTopicOrPartition), "a1 b1", nil}}, 0},
		{"postponed work", []pass{{whileA(same, fmt.Errorf("merging: %w", ErrPostponed)), "a1 b1", nil}}, 0},
		{"a stop", []pass{{whileA(func(r *jobRig) { r.cancel() }, errBroken), "a1", nil}}, 0},

		{"a database that has lost commits", []pass{{same, "a1 b1", nil}, {refuse, "", jobs.ErrSkipped},
			{func(r *jobRig) { r.refused = false }, "a2 b2", nil}}, 0},
		{"it is refused during a pass", []pass{{same, "a1 b1", nil}, {whileA(refuse, nil), "a2", jobs.ErrSkipped},
			{func(r *jobRig) { r.refused, r.onA = false, nil }, "a3 b2", nil}}, 0},
		{"a foreign bucket", []pass{{evict, "", jobs.ErrSkipped},
			{func(r *jobRig) { r.foreign = false }, "a1 b1", nil}}, 0},
		{"it is taken during a pass", []pass{{whileA(evict, nil), "a1", jobs.ErrSkipped}}, 0},
		{"a job that writes nothing there", []pass{{evict, "", jobs.ErrSkipped},
			{func(r *jobRig) { r.Needs = CurrentDatabase }, "a1 b1", nil}}, 0},

		{"a failing partition backs off until its epoch ends", []pass{{breakA, "a1 b1", errBroken},
			{same, "a2 b2", errBroken}, {same, "b3", errBroken}, {newEpoch, "a1 b4", errBroken}}, 3},
		{"only a first failure stops a pass", []pass{{func(r *jobRig) { r.StopsAtFailure = true }, "a1 b1", nil},
			{breakA, "a2", errBroken}, {same, "a3 b2", errBroken}}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			reg := prometheus.NewRegistry()
			r := newJobRig(reg)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r.cancel = cancel

			for i, want := range c.passes {
				want.before(r)
				r.runs = nil
				err := r.Pass(ctx)
				if runs := strings.Join(r.runs, " "); runs != want.runs || !errors.Is(err, want.err) {
					t.Fatalf("pass %d: ran %q with %v, want %q with %v", i+1, runs, err, want.runs, want.err)
				}
			}

			families, err := reg.Gather()
			if err != nil {
				t.Fatal(err)
			}
			if got := families[0].GetMetric()[0].GetCounter().GetValue(); got != c.failures {
				t.Errorf("%v failures were counted, want %v", got, c.failures)
			}
		})
	}
}

// An erasure waits for the jobs that may have read its keys.
func TestOthersSeeWhereALeaderJobIsAtWork(t *testing.T) {
	t.Parallel()
	r := newJobRig(prometheus.NewRegistry())
	var during bool
	r.onA = func() error {
		during = r.Attempts.Running(r.a.Key())
		return nil
	}

	err := r.Pass(t.Context())
	if after := r.Attempts.Running(r.a.Key()); err != nil || !during || after {
		t.Errorf("running during the pass: %v, and after it: %v; error: %v", during, after, err)
	}
}

func TestConfirmAsksTheStore(t *testing.T) {
	t.Parallel()
	r := newJobRig(prometheus.NewRegistry())
	r.foreign = true
	if !r.Runner.Allows(r.Needs) || r.Runner.Confirm(t.Context(), r.Needs) {
		t.Error("only Confirm can know that the bucket has just been taken")
	}

	r.foreign, r.refused = false, true
	if r.Runner.Confirm(t.Context(), r.Needs) {
		t.Error("a refused database is confirmed")
	}
}
