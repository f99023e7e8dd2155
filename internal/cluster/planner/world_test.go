package planner

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/simcluster"
	"varve/metadata"
)

type on = []metadata.BrokerID

// diskBytes is the space of each broker of a world.
const diskBytes = 1000

// A world is a simulated cluster whose every round is checked against the invariants.
type world struct {
	*simcluster.Cluster
	t    *testing.T
	in   Input
	load func(*metadata.Partition) metadata.PartitionLoad // nil: no reports
}

func newWorld(t *testing.T, brokers int, racks ...string) *world {
	return &world{Cluster: simcluster.New(brokers, racks...), t: t,
		in: Input{Mode: Full, ReplaceAfter: 15 * time.Minute, MaxMoves: 4}}
}

func (w *world) input() Input {
	w.in.Image = w.Image
	if w.load != nil {
		w.in.Loads = w.Loads(diskBytes, w.load)
	}
	return w.in
}

func (w *world) wait(d time.Duration) {
	w.in.Absences = Observe(w.input(), 0)
	w.in.Absences = Observe(w.in, d)
}

// round plans once, and starts the moves.
func (w *world) round() []Move {
	w.t.Helper()
	before, r := w.Image, Plan(w.input())
	if !reflect.DeepEqual(r, Plan(w.in)) {
		w.t.Fatal("the same input gave two plans")
	}
	if applied := w.Apply(r.Moves); len(applied) != len(r.Moves) {
		w.t.Fatalf("of %+v, the store takes only %+v", r.Moves, applied)
	}

	receiving := map[metadata.BrokerID]int{}
	for _, p := range w.Partitions() {
		for _, id := range p.CatchingUp() {
			if p.MoveReason != "" && p.Leader != metadata.NoBroker && !w.in.Stalled[p.TopicPartition] {
				receiving[id]++
			}
		}
	}
	for _, m := range r.Moves {
		p, next := before.Partition(m.TopicPartition), w.Image.Partition(m.TopicPartition)
		if broken := w.violation(m, p, next, receiving); broken != "" {
			w.t.Fatalf("%s: %s\nbefore %s\nafter  %s", broken, dump(m), dump(p), dump(next))
		}
	}
	return r.Moves
}

func (w *world) violation(m Move, p, next *metadata.Partition, receiving map[metadata.BrokerID]int) string {
	optional := slices.Index(Reasons(), m.Reason) > slices.Index(Reasons(), Drain) && !p.Reassigning()
	switch {
	case len(next.ISR) < min(len(p.ISR), p.ReplicationFactor()):
		return "the ISR shrinks"
	case !slices.Contains(p.ISR, next.Leader) || next.Recovery != metadata.Recovered:
		return "unclean election"
	case optional && len(p.ISR) < len(p.Replicas):
		return "an under-replicated partition is balanced"
	case optional && w.racksOf(m.To) < w.racksOf(m.From):
		return "rack spread shrinks"
	}
	for _, id := range next.Adding {
		if optional && receiving[id] > w.in.MaxMoves {
			return "too many moves"
		}
	}
	return ""
}

func (w *world) racksOf(brokers on) int {
	racks := map[string]bool{}
	for _, id := range brokers {
		racks[w.Image.Brokers[id].Rack] = true
	}
	return len(racks)
}

// settle plays rounds until nothing moves, and returns all moves.
func (w *world) settle() (all []Move) {
	w.t.Helper()
	for range 500 {
		w.CatchUp(nil)
		w.Update(func(p *metadata.Partition) *metadata.Partition {
			return metadata.Elect(p, w.Image.Brokers, metadata.PreferFirst, false, simcluster.MinISR)
		})
		moves := w.round()
		if len(moves) == 0 {
			return all
		}
		all = append(all, moves...)
	}
	w.t.Fatalf("planning does not end: %s", dump(all[len(all)-4:]))
	return nil
}

// dump shows all fields of v. fmt would use the String method of its embedded TopicPartition.
func dump(v any) []byte {
	text, _ := json.Marshal(v)
	return text
}

// copies returns how many replicas moves create.
func copies(moves []Move) (n int) {
	for _, m := range moves {
		for _, id := range m.To {
			if !slices.Contains(m.From, id) {
				n++
			}
		}
	}
	return n
}

func (w *world) wantReplicas(want ...int) {
	w.t.Helper()
	if got, _ := w.Counts(w.Partitions()); !slices.Equal(got, want) {
		w.t.Fatalf("replicas by broker: %v, want %v", got, want)
	}
}

func (w *world) wantNoMoves() {
	w.t.Helper()
	if moves := w.round(); len(moves) > 0 {
		w.t.Fatalf("%d moves, such as %s", len(moves), dump(moves[0]))
	}
}

func (w *world) wantBlocked(why string) {
	w.t.Helper()
	w.wantNoMoves()
	blocked := Plan(w.input()).Blocked
	if !slices.ContainsFunc(blocked, func(b Blocked) bool { return strings.Contains(b.Why, why) }) {
		w.t.Fatalf("blocked: %s, want %q", dump(blocked), why)
	}
}
