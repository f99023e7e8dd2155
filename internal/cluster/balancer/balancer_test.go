package balancer

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/internal/test/simcluster"
	"varve/internal/test/testenv"
	"varve/metadata"
)

type absences = map[metadata.BrokerID]metadata.Absence

// A world is the store, the images and the clock of a Balancer.
type world struct {
	t        *testing.T
	sim      *simcluster.Cluster
	balancer *Balancer
	now      time.Time
	epoch    int64
	outage   error
	stuck    bool // no replica catches up
	load     func(*metadata.Partition) metadata.PartitionLoad

	absences absences
	stalled  []metadata.TopicPartition
	moves    []metadata.Move
	queries  int
}

// newWorld returns a balanced cluster of six brokers in three racks, with 60 partitions.
func newWorld(t *testing.T, autoLeaders string) *world {
	t.Parallel()
	static, err := config.NewBroker(map[string]string{"node.id": "1", "log.dirs": "/logs",
		"varve.metadata.url": "postgres://localhost/varve", "varve.balance": "full", "varve.balance.max.moves": "4",
		"auto.leader.rebalance.enable": autoLeaders, "varve.replace.after.ms": "120000"})
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, sim: simcluster.New(6, "a", "b", "c"), now: time.Unix(1, 0), epoch: 1}
	w.balancer = New(Config{Store: w, Images: w, Static: static, ControllerEpoch: func() int64 { return w.epoch },
		Now: func() time.Time { return w.now }, Logger: slog.New(slog.DiscardHandler)})
	w.sim.CreateTopics(1, 60, 3)
	w.run(time.Minute)
	w.moves = nil
	return w
}

// run runs the job once a second for d.
func (w *world) run(d time.Duration) {
	w.t.Helper()
	for range d / tick {
		w.now = w.now.Add(tick)
		if err := w.balancer.Job().RunOnce(w.t.Context()); err != nil && w.outage == nil {
			w.t.Fatal(err)
		}
		w.sim.CatchUp(func(*metadata.Partition, metadata.BrokerID) bool { return !w.stuck })
	}
}

func (w *world) wantMoves(n int) {
	w.t.Helper()
	if len(w.moves) != n {
		w.t.Fatalf("%d moves, want %d: %+v", len(w.moves), n, w.moves)
	}
}

func (w *world) Image() *metadata.Image        { return w.sim.Image }
func (w *world) Refresh(context.Context) error { return w.outage }

func (w *world) Absences(context.Context) (absences, error) {
	w.queries++
	return w.absences, w.outage
}

func (w *world) SaveAbsences(_ context.Context, _ int64, a absences) error {
	w.absences = a
	return nil
}

func (w *world) Stalled(context.Context) ([]metadata.TopicPartition, error) { return w.stalled, nil }

func (w *world) SaveStalled(_ context.Context, _ int64, tps []metadata.TopicPartition) error {
	w.stalled = tps
	return nil
}

func (w *world) BrokerLoads(context.Context) (loads map[metadata.BrokerID]metadata.BrokerLoad, err error) {
	if w.load != nil {
		loads = w.sim.Loads(1<<40, w.load)
	}
	return loads, nil
}

func (w *world) ManualPlacements(context.Context, time.Duration) (map[metadata.TopicID]time.Duration, error) {
	return map[metadata.TopicID]time.Duration{}, nil
}

func (w *world) ApplyMoves(_ context.Context, _ int64, moves []metadata.Move) ([]metadata.Move, error) {
	applied := w.sim.Apply(moves)
	w.moves = append(w.moves, applied...)
	return applied, nil
}

func (w *world) ElectLeaders(_ context.Context, _ metadata.ElectionType, tps []metadata.TopicPartition) ([]error,
	error) {
	w.sim.Update(func(p *metadata.Partition) *metadata.Partition {
		if !slices.Contains(tps, p.TopicPartition) {
			return p
		}
		return metadata.Elect(p, w.Image().Brokers, metadata.PreferFirst, false, simcluster.MinISR)
	})
	return make([]error, len(tps)), nil
}

func TestFlappingBrokerMovesNothing(t *testing.T) {
	w := newWorld(t, "true")
	for range 10 {
		w.sim.SetLive(false, 1)
		w.run(100 * time.Second)
		w.sim.SetLive(true, 1)
		w.run(10 * time.Second)
	}
	w.wantMoves(0)
}

func TestFlappingTargetKeepsItsMoves(t *testing.T) {
	w := newWorld(t, "true")
	w.stuck = true
	id := w.sim.AddBroker("a")
	for i := range 16 {
		w.run(10 * time.Second)
		w.sim.SetLive(i%2 == 1, id)
	}
	w.wantMoves(4)
}

func TestOutageIsNoAbsence(t *testing.T) {
	w := newWorld(t, "true")
	w.sim.SetLive(false, 1)
	w.run(time.Minute)
	w.now = w.now.Add(time.Hour) // the controller hangs
	w.run(tick)
	w.outage = errors.New("connection refused")
	w.run(5 * time.Minute)
	w.outage = nil
	w.run(50 * time.Second)
	w.wantMoves(0)

	w.epoch++ // the next controller goes on counting
	w.run(30 * time.Second)
	if replicas, _ := w.sim.Counts(w.sim.Partitions()); replicas[0] > 0 {
		t.Errorf("replicas by broker: %v", replicas)
	}
}

func TestBrokersThatReturnOneByOneAreNotReplaced(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string][]metadata.BrokerID{"rack": {1, 4}, "cluster": {1, 2, 3, 4, 5}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "true")
			w.sim.SetLive(false, lost...)
			w.run(5 * time.Minute)
			for _, id := range lost {
				w.sim.SetLive(true, id)
				w.run(20 * time.Second)
			}
			w.wantMoves(0)
		})
	}
}

func TestLeadershipFollows(t *testing.T) {
	t.Parallel()
	for auto, want := range map[string]int{"true": 2, "false": 6} {
		t.Run(auto, func(t *testing.T) {
			w := newWorld(t, auto)
			w.sim = simcluster.New(3)
			w.sim.AddTopic(slices.Repeat([][]metadata.BrokerID{{1, 2, 3}}, 6)...)
			w.run(settleTime)
			w.wantMoves(0)
			w.run(2 * tick)
			if _, leaders := w.sim.Counts(w.sim.Partitions()); slices.Max(leaders) != want {
				t.Errorf("leaders by broker: %v", leaders)
			}
		})
	}
}

func TestSuccessorMayStartBeforeTheCrashIsNoticed(t *testing.T) {
	w := newWorld(t, "true")
	w.sim.AddBroker("a")
	w.run(10 * time.Second)
	w.sim.SetLive(false, 1)
	w.run(90 * time.Second)
	if replicas, _ := w.sim.Counts(w.sim.Partitions()); replicas[0] > 0 {
		t.Errorf("replicas by broker: %v", replicas)
	}
}

func TestStuckMovesMakeWay(t *testing.T) {
	w := newWorld(t, "true")
	w.stuck = true
	w.sim.Drain(1)
	w.run(stallAfter)
	w.wantMoves(4)
	w.run(time.Minute)
	w.wantMoves(8)
}

// The drain command shows what a plan from Gather blocks for its broker.
func TestOthersSeeAStalledDrain(t *testing.T) {
	w := newWorld(t, "true")
	w.sim, w.stuck = simcluster.New(4), true
	w.sim.AddTopic([]metadata.BrokerID{1, 2})
	w.sim.Drain(1)
	w.run(3 * stallAfter)
	w.wantMoves(2) // the second target has stalled, too

	in, err := Gather(t.Context(), w, w.Image(), w.balancer.cfg.Static)
	if blocked := planner.Plan(in).Blocked; err != nil || len(blocked) != 1 || blocked[0].Broker != 1 {
		t.Errorf("blocked: %+v, %v", blocked, err)
	}
	w.stuck = false
	if w.run(time.Minute); len(w.stalled) > 0 {
		t.Errorf("stalled: %v", w.stalled)
	}
}

func TestBalancedClusterPlansOnceAMinute(t *testing.T) {
	w := newWorld(t, "true")
	w.queries = 0
	for range 120 {
		w.sim.Update(func(p *metadata.Partition) *metadata.Partition {
			next := *p
			next.LogStartOffset++
			return &next
		})
		w.run(tick)
	}
	if w.queries != 2 {
		t.Errorf("%d plans in two minutes", w.queries)
	}
}

func TestOnlyLastingTrafficMoves(t *testing.T) {
	w := newWorld(t, "true")
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	first, burst := w.Image(), false
	w.load = func(p *metadata.Partition) metadata.PartitionLoad {
		rate := 1<<20 + rng.Int64N(1<<19)
		if burst && first.Partition(p.TopicPartition).Leader == 1 {
			rate *= 5
		}
		return metadata.PartitionLoad{BytesOutPerSec: rate}
	}
	for _, burst = range []bool{true, false, true, false} {
		w.run(planner.HotAfter - time.Minute)
	}
	w.wantMoves(0)

	burst = true
	w.run(4 * planner.HotAfter)
	n := len(w.moves)
	if n == 0 || slices.ContainsFunc(w.moves, func(m metadata.Move) bool { return m.Reason != planner.Traffic }) {
		t.Fatalf("moves: %+v", w.moves)
	}
	w.run(4 * planner.HotAfter)
	w.wantMoves(n)
}
