package balancer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/internal/config"
	"varve/internal/test/simcluster"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// defaultWorld returns a balanced cluster without racks, with 120 partitions and default settings.
func defaultWorld(t *testing.T, brokers int, autoIDs bool, settings map[string]string) *world {
	w := newWorld(t, "true")
	set := map[string]string{"node.id": "1", "varve.balance": "full", "min.insync.replicas": "2"}
	maps.Copy(set, settings)
	var err error
	if w.balancer.cfg.Static, err = config.NewBroker(set); err != nil {
		t.Fatal(err)
	}
	w.sim, w.absences = simcluster.New(0), nil
	w.start(brokers, autoIDs)
	w.sim.CreateTopics(1, 120, 3)
	w.run(time.Minute)
	w.moves = nil
	return w
}

func (w *world) start(n int, autoIDs bool) (ids []metadata.BrokerID) {
	for range n {
		id := w.sim.AddBroker("")
		w.sim.EditBroker(id, func(b *metadata.Broker) { b.AutoID = autoIDs })
		ids = append(ids, id)
	}
	return ids
}

// setStopped stops brokers cleanly or starts them again, and changes the controller.
func (w *world) setStopped(stopped bool, ids ...metadata.BrokerID) {
	for _, id := range ids {
		w.sim.EditBroker(id, func(b *metadata.Broker) { b.Fenced, b.InShutdown = stopped, stopped })
	}
	w.epoch++
}

// takeOver has live brokers rebuild the offline partitions from the bucket.
func (w *world) takeOver() {
	brokers := map[metadata.BrokerID]*metadata.Broker{}
	for id, b := range w.Image().Brokers {
		automatic := *b // a takeover moves the replicas of any id
		automatic.AutoID, brokers[id] = true, &automatic
	}
	w.sim.Update(func(p *metadata.Partition) *metadata.Partition {
		p = metadata.ElectOutside(metadata.Elect(p, brokers, metadata.KeepLeader, true, simcluster.MinISR), brokers, 0)
		if p.Recovery == metadata.Recovering {
			return metadata.Rebuilt(p, brokers, simcluster.MinISR)
		}
		return p
	})
}

// wantISR checks the size of the smallest ISR.
func (w *world) wantISR(want int) {
	w.t.Helper()
	p := slices.MinFunc(w.sim.Partitions(), func(p, q *metadata.Partition) int { return len(p.ISR) - len(q.ISR) })
	if len(p.ISR) != want {
		w.t.Fatalf("ISR %v of replicas %v, want %d members; absences: %v", p.ISR, p.Replicas, want, w.absences)
	}
}

// wantBalanced checks that only the live brokers have replicas, and that they lead equally many.
func (w *world) wantBalanced(live int) {
	w.t.Helper()
	w.wantISR(3)
	replicas, leaders := w.sim.Counts(w.sim.Partitions())
	for id := range w.Image().Brokers {
		if !w.Image().Live(id) && replicas[id-1] > 0 || leaders[id-1] > 120/live {
			w.t.Fatalf("by broker: replicas %v, leaders %v", replicas, leaders)
		}
	}
}

func TestReplacementMayStartFirst(t *testing.T) {
	t.Parallel()
	for _, ahead := range []time.Duration{0, 20 * time.Second, 5 * time.Minute} {
		t.Run(ahead.String(), func(t *testing.T) {
			w := defaultWorld(t, 3, false, nil)
			for id := range metadata.BrokerID(3) {
				w.start(1, false)
				w.run(ahead)
				w.setStopped(true, id+1)
				w.run(80 * time.Second)
				w.wantBalanced(3)
			}
		})
	}
}

func TestNewBrokerDoesNotStaySpare(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*world){
		"time passes":         func(w *world) { w.run(16 * time.Minute) },
		"it replaces another": func(w *world) { w.setStopped(true, 1); w.run(2 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			w := defaultWorld(t, 4, false, nil)
			w.start(1, false)
			then(w)
			w.moves = nil
			w.setStopped(true, 2)
			w.run(3 * time.Minute)
			w.wantMoves(0)
		})
	}
}

func TestWritesResumeInOneRound(t *testing.T) {
	t.Parallel()
	for name, stopped := range map[string][]metadata.BrokerID{"all": {1, 2, 3, 4, 5}, "one stays": {1, 2, 3, 4}} {
		t.Run(name, func(t *testing.T) {
			w := defaultWorld(t, 5, true, nil)
			w.setStopped(true, stopped...)
			w.start(len(stopped)-4, true)
			w.takeOver()
			w.run(tick)
			for _, isr := range []int{2, 3} {
				w.start(1, true)
				w.run(tick)
				w.wantISR(isr)
			}
			w.run(2 * settleTime)
			w.wantBalanced(3)
		})
	}
}

func TestScaleInWithoutADrain(t *testing.T) {
	w := defaultWorld(t, 5, true, nil)
	w.setStopped(true, 4, 5)
	w.run(40 * time.Second)
	w.wantISR(2)
	w.run(100 * time.Second)
	w.wantBalanced(3)
}

func TestRestartsCopyNothing(t *testing.T) {
	w := defaultWorld(t, 5, true, nil)
	w.setStopped(true, 1)
	w.run(100 * time.Second)
	w.setStopped(false, 1)
	w.run(2 * tick)

	w.setStopped(true, 1, 2, 3, 4, 5)
	for id := range metadata.BrokerID(5) {
		w.setStopped(false, 5-id)
		w.run(5 * time.Second)
	}
	w.wantMoves(0)
}

func TestExplicitSettingsHoldBelowMinISR(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, value string
		moves       int
	}{{"varve.replace.after.ms", "900000", 0}, {"varve.balance", "off", 0}, {"varve.balance.max.moves", "2", 2}} {
		t.Run(c.name, func(t *testing.T) {
			w := defaultWorld(t, 3, true, map[string]string{c.name: c.value})
			w.stuck = true
			w.setStopped(true, 2, 3)
			w.start(1, true)
			w.run(50 * time.Second)
			w.wantMoves(c.moves)
		})
	}
}

func TestRebuiltPartitionsGoToTheirPreferredLeaders(t *testing.T) {
	w := defaultWorld(t, 3, false, nil)
	for _, state := range []metadata.Recovery{metadata.Recovering, metadata.Recovered} {
		w.stuck = state == metadata.Recovering
		w.sim.Update(func(p *metadata.Partition) *metadata.Partition {
			next := *p
			next.Leader, next.ISR, next.Recovery = 1, []metadata.BrokerID{1}, state
			next.PartitionEpoch++
			return &next
		})
		w.run(3 * tick)
	}
	w.wantBalanced(3)
}

func TestAnyScalingEndsBalanced(t *testing.T) {
	t.Parallel()
	n := uint64(5)
	if testenv.IsAll() {
		n = 50
	}
	first := testenv.Seed(t)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, rng := defaultWorld(t, 3, true, nil), rand.New(rand.NewPCG(seed, 0))
			live := []metadata.BrokerID{1, 2, 3}
			for range 10 {
				rng.Shuffle(len(live), func(i, j int) { live[i], live[j] = live[j], live[i] })
				keep := rng.IntN(len(live) + 1)
				w.setStopped(true, live[keep:]...)
				live = append(live[:keep], w.start(rng.IntN(6-keep), true)...)
				w.takeOver()
				w.stuck = rng.IntN(4) == 0
				w.run(time.Duration(rng.IntN(20)) * time.Second)
			}
			live, w.stuck = append(live, w.start(3-len(live), true)...), false
			w.takeOver()
			w.run(5 * time.Minute)
			// The periodic check makes up for the elections that a change of controller has dropped.
			_, _ = w.ElectLeaders(t.Context(), metadata.ElectPreferred, metadata.Imbalanced(w.Image(), 0, 1000))
			w.wantBalanced(len(live))
		})
	}
}

func TestABrokerThatReturnsAfterItsReplacementIsSpare(t *testing.T) {
	w := defaultWorld(t, 3, false, map[string]string{"min.insync.replicas": "1"})
	w.setStopped(true, 1, 2, 3)
	successors := w.start(2, false)
	w.takeOver()
	w.run(20 * time.Second)
	w.setStopped(true, successors...)
	w.setStopped(false, 1, 2, 3)
	w.takeOver()
	w.run(2 * time.Minute)
	w.wantISR(3)
}

// Brokers with a node.id leave and return, and in the end there are as many as there ever were.
func TestAnyThreeFixedIDsEndRepaired(t *testing.T) {
	t.Parallel()
	first := testenv.Seed(t)
	for seed := first; seed < first+uint64(testenv.Size(5, 40)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := defaultWorld(t, 3, false, map[string]string{"min.insync.replicas": "1"})
			rng := rand.New(rand.NewPCG(seed, 0))
			w.setStopped(true, 1, 3)
			all := append(w.start(2, false), 1, 2, 3)
			for _, live := range []int{1 + rng.IntN(3), 1 + rng.IntN(3), 1 + rng.IntN(3), 3} {
				w.run(time.Duration(rng.IntN(90)) * time.Second)
				rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
				w.setStopped(true, all[live:]...)
				w.setStopped(false, all[:live]...)
				w.takeOver()
			}
			w.run(17 * time.Minute) // an id that returns is not always taken for a replacement
			w.wantISR(3)
		})
	}
}
