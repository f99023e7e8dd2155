package tiering

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

var (
	copiesTime = flag.Duration("copies.time", 0, "how long TestHistoriesOfACompactedLog runs at least")
	copiesSeed = flag.Uint64("copies.seed", 1, "its first history")
)

// histories returns how many random histories a test tries: n in CI, a quarter of that in
// `make test`, and five times as many in `make test-all`.
func histories(n uint64) uint64 {
	switch {
	case testing.Short() && !testenv.IsCI():
		return n / 4
	case testenv.IsAll():
		return 5 * n
	}
	return n
}

// TestHistoriesOfACompactedLog: whatever happens in whatever order, a reader from the log start
// finds the last value of each key below its end, no value that was deleted, and no aborted record.
// That holds on every replica that could lead, in the bucket, and after a restore from there.
func TestHistoriesOfACompactedLog(t *testing.T) {
	t.Parallel()
	dirs := openDirs(t)
	seed := *copiesSeed
	for began := time.Now(); seed < *copiesSeed+histories(40) || time.Since(began) < *copiesTime; seed++ {
		w := newWorld(t, dirs)
		w.note("-copies.seed", seed)
		w.live(rand.New(rand.NewPCG(seed, 0)))
		w.end()
	}
	t.Logf("%d histories", seed-*copiesSeed)
}

// An action is something that happens, and how often.
type action struct {
	weight int
	do     func()
}

// live plays a history below feature level 5 to its end.
func (w *world) live(rnd *rand.Rand) {
	w.play(rnd, w.actions(rnd), w.plots(rnd))
	w.settle()
}

// play takes random steps, and plays plots among them. Most histories are short, because a mistake
// shows best while the replicas still have old records. Each history leaves some kinds of steps out
// and has more of others, for rare sequences are more likely then.
func (w *world) play(rnd *rand.Rand, actions []action, plots []func() plot) {
	var choices []func()
	for _, a := range actions {
		factor := rnd.IntN(4)
		if a.weight >= 6 {
			factor = max(factor, 1)
		}
		for range a.weight * factor {
			choices = append(choices, a.do)
		}
	}

	step := func(do func()) {
		written := len(w.history)
		noted := len(w.steps)
		do()
		if len(w.steps)-noted > len(w.history)-written { // a new record changes nothing that was there
			w.check()
		}
	}

	noise := []int{1, 1, 2, 8}[rnd.IntN(4)] // at most so many steps, less one, follow each of a plot
	for range 2 + rnd.IntN(4) {
		for _, do := range plots[rnd.IntN(len(plots))]() {
			if rnd.IntN(12) > 0 {
				step(do)
			}
			for range rnd.IntN(noise) {
				step(choices[rnd.IntN(len(choices))])
			}
		}
	}
}

// actions lists what may happen.
func (w *world) actions(rnd *rand.Rand) []action {
	anyone := func() *broker { return w.brokers[rnd.IntN(len(w.brokers))] }
	producer := func() int64 { return w.producers + rnd.Int64N(2) }
	keys := 3 + rnd.IntN(10)
	key := func() string { return fmt.Sprint("k", rnd.IntN(keys)) }
	value := func() string { return []string{"", fmt.Sprint("v", len(w.steps))}[min(rnd.IntN(3), 1)] }

	return []action{
		{12, func() { w.put(0, value(), key()) }},
		{3, func() { w.put(0, value(), key(), key()) }},
		{4, func() { w.put(producer(), value(), key()) }},
		{6, func() { w.endTxn(producer(), rnd.IntN(2) == 0) }},
		{6, func() { anyone().roll() }},
		{6, func() { anyone().compact() }},
		{4, func() { w.leader.roll(); w.leader.compact() }},
		{4, w.wait},
		{2, func() { anyone().expire() }},
		{3, func() { b := anyone(); b.fetch(min(b.log.End()+rnd.Int64N(5), w.leader.log.End())) }},
		{6, func() { w.upload(unlimited) }},
		{3, func() { w.upload(rnd.IntN(10)) }},
		{3, func() { w.elect(anyone()) }},
		{3, func() { anyone().recall(unlimited) }},
		{2, func() { anyone().recall(rnd.IntN(8)) }},
		{1, func() { anyone().full = rnd.IntN(2) == 0 }},
		{2, func() { w.setPolicy(!w.config.CleanupCompact) }},
		{4, func() { b := anyone(); b.trim(rnd.Int64N(b.log.Size() + 1)) }},
		{1, func() { w.retain(500 + rnd.Int64N(2000)) }},
		{1, func() { w.note("a checkpoint"); w.cloud.checkpoint() }},
		{1, func() { w.note("a sweep"); w.cloud.sweep(metadata.SegmentDoomed) }},
		{1, func() { w.note("intents go"); w.cloud.sweep(metadata.SegmentIntent) }},
		{1, func() { w.rebuild(anyone()) }},
		{1, func() { w.restore(anyone()) }},
		{2, func() { w.emptyDisk(anyone()) }},
	}
}

// settle checks that the bucket gets all of the log once nothing goes wrong any more.
func (w *world) settle() {
	w.endTxn(w.producers, true)
	w.endTxn(w.producers+1, false)
	w.put(0, "the end", "last")
	w.leader.roll()
	w.upload(unlimited)
	w.check()
	if end := manifest.TieredEnd(w.cloud.live()); end != w.leader.log.End() {
		w.fail("the bucket has the log up to %d, not %d", end, w.leader.log.End())
	}
}
