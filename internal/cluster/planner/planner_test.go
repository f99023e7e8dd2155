package planner

import (
	"slices"
	"testing"
	"time"

	"varve/internal/config"
	"varve/internal/test/simcluster"
	"varve/metadata"
)

// filled returns a balanced world with 60 partitions of three replicas.
func filled(t *testing.T, brokers int, racks ...string) *world {
	t.Parallel()
	w := newWorld(t, brokers, racks...)
	w.CreateTopics(1, 60, 3)
	w.settle()
	return w
}

func TestScalingCopiesNoMoreThanNeeded(t *testing.T) {
	w := filled(t, 3)
	w.AddBroker("")
	w.AddBroker("")
	out := copies(w.settle())
	w.wantReplicas(36, 36, 36, 36, 36)
	if _, leaders := w.Counts(w.Partitions()); slices.Max(leaders) != 12 {
		t.Errorf("leaders by broker: %v", leaders)
	}

	w.Drain(4)
	w.Drain(5)
	if in := copies(w.settle()); out != 72 || in != 72 {
		t.Errorf("%d copies to scale out and %d to scale in, want 72", out, in)
	}
	w.wantReplicas(60, 60, 60, 0, 0)
	w.Drain(3)
	w.wantBlocked("too few brokers")
}

func TestDeadBrokerIsReplacedInTime(t *testing.T) {
	w := filled(t, 4)
	w.SetLive(false, 4)
	w.wait(14 * time.Minute)
	w.wantBlocked("broker 4 is absent")
	w.wait(time.Minute)
	w.settle()
	w.wantReplicas(60, 60, 60, 0)
}

func TestFreshBrokerInTheRackShortensTheWait(t *testing.T) {
	w := filled(t, 6, "a", "b", "c")
	w.in.Mode = Repair
	w.SetLive(false, 1)
	w.AddBroker("b")
	w.wait(time.Minute)
	w.wantNoMoves()

	w.AddBroker("a")
	for range 10 { // it remains the successor when it is no longer empty
		w.wait(time.Second)
		w.round()
		w.CatchUp(nil)
	}
	w.wantReplicas(0, 30, 30, 30, 30, 30, 0, 30)
}

func TestReplacedBrokersDoNotCountAsAbsent(t *testing.T) {
	w := filled(t, 3)
	for id := metadata.BrokerID(1); id <= 8; id++ {
		last := w.AddTopic(on{id}).Partitions[0].TopicPartition
		w.SetLive(false, id)
		w.AddBroker("")
		w.wait(time.Minute)
		w.settle()
		w.wantBlocked("last copy")
		if p := w.Image.Partition(last); !slices.Equal(p.Replicas, on{id}) {
			t.Fatalf("the last copy was moved: %+v", p)
		}
	}
	w.wantReplicas(1, 1, 1, 1, 1, 1, 1, 1, 60, 60, 60)
}

func TestFailedDiskIsReplaced(t *testing.T) {
	w := filled(t, 4)
	w.in.Mode = Repair
	w.FailDisk(2)
	w.wait(time.Second)
	w.wantBlocked("lost a log directory")
	w.wait(time.Minute)
	w.settle()
	w.wantReplicas(60, 0, 60, 60)
}

func TestOffOnlyDrains(t *testing.T) {
	w := filled(t, 3)
	w.in.Mode = Off
	w.AddBroker("")
	w.wantNoMoves()
	w.SetLive(false, 1)
	w.wait(time.Hour)
	w.wantBlocked("varve.balance is off")
	w.Drain(1)
	w.settle()
	w.wantReplicas(0, 60, 60, 60)
}

func TestNothingStartsInDoubt(t *testing.T) {
	t.Parallel()
	for why, cause := range map[string]func(*world){
		"failover":           func(w *world) { w.Image.History.Unsettled = true },
		"restore is pending": func(w *world) { w.Image.PendingRestore = &metadata.PendingRestore{} },
		"5 of 9 brokers":     func(w *world) { w.SetLive(false, 1, 2, 3, 4, 5) },
	} {
		t.Run(why, func(t *testing.T) {
			w := filled(t, 9)
			w.Drain(9)
			cause(w)
			w.wait(time.Hour)
			w.wantBlocked(why)
		})
	}
}

func TestLostRackIsReplacedOnRequest(t *testing.T) {
	w := filled(t, 6, "a", "b", "c")
	w.SetLive(false, 1, 4)
	w.wait(time.Hour)
	w.wantBlocked(`all of rack "a"`)
	w.Drain(1)
	w.Drain(4)
	w.settle()
	w.wantReplicas(0, 45, 45, 0, 45, 45)

	w.AddBroker("a")
	w.settle()
	w.wantReplicas(0, 30, 30, 0, 30, 30, 60)
}

func TestDrainKeepsRackSpread(t *testing.T) {
	w := filled(t, 6, "a", "b", "c")
	w.SetLive(false, 4)
	w.Drain(1)
	w.wantBlocked("broker 4 should take the replica, and is absent")
	w.EditBroker(4, func(b *metadata.Broker) { b.Fenced, b.Cordoned = false, b.Dirs })
	w.wantBlocked("cordoned")
}

func TestFirstBrokerWithARackAttractsNothing(t *testing.T) {
	w := filled(t, 6)
	w.EditBroker(1, func(b *metadata.Broker) { b.Rack = "a" })
	w.wantNoMoves()
}

func TestManualPlacementsStay(t *testing.T) {
	t.Parallel()
	for name, pin := range map[string]func(*world, *metadata.Topic){
		"opted out": func(_ *world, t *metadata.Topic) { t.Configs[config.TopicBalance] = "false" },
		"held":      func(w *world, t *metadata.Topic) { w.in.Held = map[metadata.TopicID]time.Duration{t.ID: 1} },
		"deleted":   func(_ *world, t *metadata.Topic) { t.Name = metadata.HiddenName(t.ID) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			pin(w, w.AddTopic(on{1, 2}, on{1, 2}, on{1, 2}))
			w.wantNoMoves()
			w.Drain(1)
			w.settle()
			w.wantReplicas(0, 3, 3)
		})
	}
}

func TestManualReassignmentIsLeftAlone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4)
	w.AddTopic(on{1, 2})
	w.Update(func(p *metadata.Partition) *metadata.Partition {
		next, _ := metadata.StartReassignment(p, on{1, 3})
		return next
	})
	w.Drain(3)
	w.wantBlocked("manual reassignment")
}

func TestMoveIsReplannedWithoutItsTarget(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*world){
		"dies":   func(w *world) { w.SetLive(false, 3); w.wantNoMoves(); w.wait(targetWait) },
		"drains": func(w *world) { w.Drain(3) },
		"stalls": func(w *world) { w.stallAll() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4)
			w.AddTopic(on{1, 2})
			w.Drain(1)
			w.round()
			w.wantReplicas(1, 1, 1, 0)
			lose(w)
			w.round()
			w.settle()
			w.wantReplicas(0, 1, 0, 1)
		})
	}
}

func (w *world) stallAll() {
	w.in.Stalled = map[metadata.TopicPartition]bool{}
	for _, p := range w.Partitions() {
		w.in.Stalled[p.TopicPartition] = p.Reassigning()
	}
}

func TestStalledMovesFreeTheirSlotsButStayBounded(t *testing.T) {
	w := filled(t, 3)
	w.AddBroker("")
	for _, want := range []int{4, 4, 0} {
		if got := copies(w.round()) + copies(w.round()); got != want {
			t.Fatalf("%d copies started, want %d", got, want)
		}
		w.stallAll()
	}
	w.wantBlocked("no progress")
}

func TestRepairsDoNotWaitForBalancing(t *testing.T) {
	w := filled(t, 3)
	w.AddBroker("")
	w.round()
	w.SetLive(false, 1)
	w.wait(time.Hour)
	w.round()
	w.wantReplicas(60, 60, 60, 8)
}

func TestFullDiskIsRelieved(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.AddTopic(on{1}, on{1}, on{1}, on{2}, on{2}, on{2})
	w.in.Loads = w.Loads(diskBytes, func(p *metadata.Partition) metadata.PartitionLoad {
		return metadata.PartitionLoad{LocalBytes: []int64{280, 300, 270, 10, 10, 10}[p.Partition]}
	})
	// The reports never show the move. A small replica goes the other way, not the large one back.
	moves := w.settle()
	if len(moves) != 2 || moves[0].Reason != FullDisk || moves[0].Partition != 1 || moves[1].Partition < 3 {
		t.Errorf("moves: %s", dump(moves))
	}
}

func TestEquallyFullDisksAreStillBalanced(t *testing.T) {
	w := filled(t, 3)
	w.AddBroker("")
	shared := metadata.BrokerLoad{DiskBytes: 100, FreeBytes: 12}
	w.in.Loads = map[metadata.BrokerID]metadata.BrokerLoad{1: shared, 2: shared, 3: shared, 4: shared}
	w.settle()
	w.wantReplicas(45, 45, 45, 45)
	w.wantBlocked("no move would help")
}

func BenchmarkSimulate(b *testing.B) {
	for name, topics := range map[string]int{"one topic": 1, "1000 topics": 1000, "100000 topics": 100_000} {
		c := simcluster.New(90, "a", "b", "c")
		c.CreateTopics(topics, 100_000/topics, 3)
		for i := range 10 {
			c.AddBroker(c.Image.Brokers[metadata.BrokerID(i+1)].Rack)
		}
		in := Input{Image: c.Image, Mode: Full}
		b.Run(name, func(b *testing.B) {
			var s Simulation
			for b.Loop() {
				s = Simulate(in)
			}
			b.ReportMetric(float64(s.Rounds), "rounds")
			b.ReportMetric(float64(copies(s.Moves)), "copies")
			c.Image = s.Image
		})
		b.Run(name+" balanced", func(b *testing.B) {
			for b.Loop() {
				Plan(Input{Image: c.Image, Mode: Full})
			}
		})
	}
}

func TestLeadersGoToTheirRack(t *testing.T) {
	w := filled(t, 6, "a", "b", "c")
	topic := w.AddTopic(on{1, 2, 3}, on{3, 2, 1}, on{4, 5, 6}, on{6, 5, 4})
	topic.Configs[config.LeaderRack] = "b"
	w.settle()
	if _, leaders := w.Counts(w.Image.Topics[topic.ID].Partitions); leaders[1] != 2 || leaders[4] != 2 {
		t.Errorf("leaders by broker: %v", leaders)
	}
}

func TestAdviceBesideAnOfflinePartitionNamesNothingThatIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, "a", "b", "c", "d")
	w.AddTopic(on{1}).Partitions[0].BucketInSync = true
	w.SetLive(false, 1)
	w.wantBlocked("once all its partitions have a leader")

	w.Drain(1)
	w.wantBlocked("until a broker takes it over")
}
