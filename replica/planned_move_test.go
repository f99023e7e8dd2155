package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

const moveRate = 1 << 20

// leadMove returns a leader whose partition the planner adds to broker 3, and whose log ends at 10.
// Its manager's goroutines have ended: the test calls what they would.
func leadMove(t *testing.T, tier TieredRestorer, change func(*metadata.Partition)) *Partition {
	t.Helper()
	d := openDir(t, t.TempDir())
	t.Cleanup(func() { _ = d.Close() })
	m := configured(t, map[string]string{"varve.balance.rate.bytes": "1048576"},
		Config{Dirs: []*commitlog.Dir{d}, Restorer: tier})
	t.Cleanup(m.Close)
	id := uuid.New()
	im := image(id, 0, uuid.Nil, func(p *metadata.Partition) {
		withOneOutside(p)
		p.Adding, p.MoveReason = []metadata.BrokerID{3}, "drain"
		change(p)
	})
	im.Brokers = map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, Epoch: 7}, 3: {ID: 3, Epoch: 7}}
	m.Apply(im)
	p := leading(t, m, id, 0)
	m.Close()
	for range 5 {
		mustAppend(t, p)
	}
	return p
}

func fetchAs(t *testing.T, p *Partition, id metadata.BrokerID, offset int64) {
	t.Helper()
	if err := p.ReplicaFetched(id, 7, 0, offset, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func TestALeaderThrottlesTheBacklogOfPlannedMoves(t *testing.T) {
	t.Parallel()
	p := leadMove(t, nil, func(*metadata.Partition) {})
	want := func(what string, id metadata.BrokerID, offset int64, throttled bool) {
		t.Helper()
		fetchAs(t, p, id, offset)
		if wait := p.ChargeLeader(id, moveRate, time.Now()); wait > 0 != throttled {
			t.Errorf("%s waits for %v", what, wait)
		}
	}
	want("the backlog", 3, 0, true)
	want("an in-sync replica", 2, 0, false)
	mustAppend(t, p)
	want("the inflow", 3, 2, false)
	want("the backlog after the inflow", 3, 4, true)
	want("a replica that has caught up", 3, 12, false)

	p = leadMove(t, nil, func(p *metadata.Partition) { p.MoveReason = "" })
	want("a manual move", 3, 0, false)
}

// TestAMoveEndsAtItsRateWhateverTheInflow plays a follower in simulated time. An offset is a byte.
func TestAMoveEndsAtItsRateWhateverTheInflow(t *testing.T) {
	t.Parallel()
	for _, perTick := range []int64{0, 1, moveRate / 100, moveRate / 10} { // a tick is 10 ms
		m := &Manager{cfg: Config{Self: self,
			Broker: brokerWith(t, map[string]string{"varve.balance.rate.bytes": "1048576"})}}
		x := &following{p: &Partition{manager: m}}
		x.p.cfg.Store(m.cfg.Broker().Topic(nil))
		x.p.want.Store(&wanted{state: &metadata.Partition{Adding: []metadata.BrokerID{self}, MoveReason: "drain"}})

		end, hw, ticks := int64(0), int64(100*moveRate), 0
		for now := time.Unix(1, 0); !x.caughtUp && ticks < 20_000; now = now.Add(10 * time.Millisecond) {
			ticks++
			if hw += perTick; x.endPause(now) {
				n := min(moveRate, hw-end)
				end += n
				x.retryAt = now.Add(x.noteReceived(int(n), end, hw, now))
			}
		}
		if ticks < 9_500 || ticks > 10_500 {
			t.Errorf("inflow %d: a backlog of 100 s took %d s", perTick, ticks/100)
		}
		if wait := x.chargeMove(moveRate, time.Now()); wait > 0 {
			t.Errorf("inflow %d: it has caught up, and waits for %v", perTick, wait)
		}
	}
}

func TestAMoveWaitsForTheUploadOfRemovedRecords(t *testing.T) {
	t.Parallel()
	tier := &fakeTier{}
	joins := func(p *Partition, logStart int64) bool {
		t.Helper()
		if err := p.SetLogStart(logStart); err != nil {
			t.Fatal(err)
		}
		fetchAs(t, p, 3, 10)
		c, ok := p.proposeISR(time.Now())
		return ok && slices.ContainsFunc(c.ISR, func(m metadata.ISRMember) bool { return m.ID == 3 })
	}
	if !joins(leadMove(t, tier, func(p *metadata.Partition) { p.ISR = []metadata.BrokerID{self} }), 4) {
		t.Error("a repair waits")
	}
	if !joins(leadMove(t, tier, func(p *metadata.Partition) { p.MoveReason = "" }), 4) {
		t.Error("a manual move waits")
	}

	p := leadMove(t, tier, func(*metadata.Partition) {})
	if joins(p, 4) {
		t.Fatal("the new replica joins before the upload")
	}
	eventually(t, "a segment to upload", func() bool { return p.Log().Sealed() == 1 })
	tier.uploaded.Store(4)
	if !joins(p, 8) {
		t.Error("the new replica waits for records that it has")
	}
}
