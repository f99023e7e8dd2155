package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/metadata"
)

func forSeeds(t *testing.T, test func(*testing.T, *rand.Rand)) {
	n := uint64(60)
	if testenv.IsAll() {
		n = 500
	}
	first := testenv.Seed(t)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

// randomWorld has topics that are placed without any care.
func randomWorld(t *testing.T, rng *rand.Rand) *world {
	brokers := 3 + rng.IntN(8)
	w := newWorld(t, brokers, []string{"a", "b", "c", "d"}[:rng.IntN(5)]...)
	w.in.MaxMoves = 1 + rng.IntN(8)
	for range 1 + rng.IntN(8) {
		assignment := make([]on, 1+rng.IntN(1+rng.IntN(30)))
		factor, among := 1+rng.IntN(3), 3+rng.IntN(brokers-2)
		for i := range assignment {
			for _, n := range rng.Perm(among)[:factor] {
				assignment[i] = append(assignment[i], metadata.BrokerID(n+1))
			}
		}
		w.AddTopic(assignment...)
	}
	return w
}

// disturb has one random thing happen.
func (w *world) disturb(rng *rand.Rand) {
	id := metadata.BrokerID(1 + rng.IntN(len(w.Image.Brokers)))
	switch rng.IntN(12) {
	case 0, 1:
		w.SetLive(false, id)
	case 2, 3:
		w.SetLive(true, id)
	case 4:
		w.AddBroker(w.Image.Brokers[id].Rack)
	case 5:
		w.EditBroker(id, func(b *metadata.Broker) { b.Draining = !b.Draining })
	case 6:
		w.FailDisk(id)
	}
	w.wait(time.Duration(rng.IntN(600)) * time.Second)
}

// wantEven checks the placement of a cluster whose brokers are all live.
func (w *world) wantEven() {
	w.t.Helper()
	var all on
	for id := range w.Image.Brokers {
		all = append(all, id)
	}
	for _, p := range w.Partitions() {
		if w.racksOf(p.Replicas) != min(len(p.Replicas), w.racksOf(all)) {
			w.t.Fatalf("not spread over the racks: %s", dump(p))
		}
	}

	scopes := map[string][]*metadata.Partition{"the cluster": w.Partitions()}
	for name, t := range w.Image.ByName {
		scopes[name] = t.Partitions
	}
	for name, partitions := range scopes {
		replicas, _ := w.Counts(partitions)
		for _, a := range all {
			for _, b := range all {
				if w.racksOf(on{a, b}) == 1 && replicas[a-1] > replicas[b-1]+1 {
					w.t.Fatalf("replicas of %s by broker: %v", name, replicas)
				}
			}
		}
	}
}

func TestAnyPlacementBecomesEven(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(t, rng)
		simulated := Simulate(w.input())
		w.settle()
		w.wantEven()

		w.Image = simulated.Image
		w.wantEven()
		w.wantNoMoves()
	})
}

func TestInvariantsHoldUnderFaults(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(t, rng)
		for range 30 {
			w.disturb(rng)
			started := w.round()
			for _, again := range w.round() {
				if slices.ContainsFunc(started, func(m Move) bool {
					return m.TopicPartition == again.TopicPartition && slices.Equal(m.To, again.To)
				}) {
					t.Fatalf("planned twice: %s", dump(again))
				}
			}
			w.CatchUp(func(*metadata.Partition, metadata.BrokerID) bool { return rng.IntN(2) == 0 })
		}

		// With a new broker beside each old one, all that has a leader heals.
		for i := range len(w.Image.Brokers) {
			w.AddBroker(w.Image.Brokers[metadata.BrokerID(i+1)].Rack)
		}
		w.wait(time.Hour)
		w.settle()
		for _, p := range w.Partitions() {
			draining := func(id metadata.BrokerID) bool { return w.Image.Brokers[id].Draining }
			if p.Leader != metadata.NoBroker &&
				(p.Reassigning() || len(p.ISR) < len(p.Replicas) || slices.ContainsFunc(p.Replicas, draining)) {
				t.Fatalf("not healed: %s\nblocked: %s", dump(p), dump(Plan(w.input()).Blocked))
			}
		}
	})
}

func TestGoalsDoNotUndoEachOther(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(t, rng)
		size := (0.3 + rng.Float64()/2) * diskBytes * float64(len(w.Image.Brokers)) / float64(len(w.Partitions()))
		loads := map[metadata.TopicPartition]metadata.PartitionLoad{}
		for _, p := range w.Partitions() {
			loads[p.TopicPartition] = metadata.PartitionLoad{
				LocalBytes:    int64(rng.ExpFloat64()*size) / int64(len(p.Replicas)),
				BytesInPerSec: 1 << rng.IntN(25), BytesOutPerSec: 1 << rng.IntN(25)}
		}
		w.load = func(p *metadata.Partition) metadata.PartitionLoad { return loads[p.TopicPartition] }
		w.in.Hot = map[metadata.BrokerID]bool{}
		for id := range w.Image.Brokers {
			w.in.Hot[id] = true
		}
		w.settle()
	})
}

func TestRollingRestartMovesNothing(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w := randomWorld(t, rng)
		w.CreateTopics(1, 30, 3)
		w.settle()
		for i := range len(w.Image.Brokers) {
			for _, live := range []bool{false, true} {
				w.SetLive(live, metadata.BrokerID(i+1))
				w.wait(10 * time.Minute)
				w.wantNoMoves()
			}
			w.CatchUp(nil)
			w.wantNoMoves()
		}
	})
}

func TestNewTopicsCauseNoCopies(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		w := newWorld(t, 3+rng.IntN(10), []string{"a", "b", "c"}[:3*rng.IntN(2)]...)
		for range 10 {
			assignment, err := metadata.NewPlacer(w.Image).Place(0, 1+rng.IntN(20), 3, rng.IntN(100))
			if err != nil {
				t.Fatal(err)
			}
			w.AddTopic(EvenOut(w.Image, []metadata.NewTopic{{Assignment: assignment}})[0]...)
			if moves := w.settle(); copies(moves) > 0 {
				t.Fatalf("moves: %s", dump(moves))
			}
		}
	})
}
