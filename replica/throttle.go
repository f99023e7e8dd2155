package replica

import (
	"math"
	"slices"
	"sync"
	"time"

	"varve/internal/base/diskspace"
	"varve/metadata"
)

// A quota bounds the bytes per second of throttled replication: leader.replication.throttled.rate
// and follower.replication.throttled.rate. They count for the replicas that the topic names, except
// those that acknowledgements wait for. varve.balance.rate.bytes counts in the same way for the new
// replicas of the planner's moves. Bytes that have passed are owed, and time pays for them.
// The zero value owes nothing.
type quota struct {
	mu struct {
		sync.Mutex
		owed float64 // bytes that are not paid for
		at   time.Time
	}
}

// throttleLook is how long a replica waits at most before it asks its quota again: the rate may be
// another one by then, or the replica not throttled any more.
const throttleLook = time.Second

// charge notes that n bytes passed, and returns how long nothing more may, throttleLook at most.
func (q *quota) charge(n int, perSecond int64, now time.Time) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()

	if perSecond == math.MaxInt64 {
		q.mu.owed = 0
		return 0
	}

	perSecond = max(perSecond, 1) // 0 is as good as never
	if now.After(q.mu.at) {
		q.mu.owed = max(q.mu.owed-now.Sub(q.mu.at).Seconds()*float64(perSecond), 0)
		q.mu.at = now
	}

	q.mu.owed += float64(n)
	return time.Duration(min(q.mu.owed/float64(perSecond), throttleLook.Seconds()) * float64(time.Second))
}

// An inflow exempts as many offsets of a move from its quota as were produced meanwhile. The rate
// is thus that at which the backlog shrinks, and a move ends however fast its partition is written.
type inflow struct {
	begun   bool
	exempt  bool  // the fetch from end on
	end     int64 // of the new replica
	covered int64 // the leader's end at the beginning, plus the offsets that were exempt
}

// advance notes where the new replica and its leader end now.
func (f *inflow) advance(end, leaderEnd int64) {
	if !f.begun {
		f.begun, f.covered = true, leaderEnd
	}
	if f.exempt {
		f.covered += max(end-f.end, 0)
	}
	f.end, f.exempt = end, leaderEnd > f.covered
}

// isMoveTarget reports whether the planner adds the replica on broker id, which is not in sync yet.
func isMoveTarget(s *metadata.Partition, id metadata.BrokerID) bool {
	return s.MoveReason != "" && slices.Contains(s.Adding, id) && !slices.Contains(s.ISR, id)
}

// ChargeLeader notes that n bytes were sent to the replica on broker id. It returns how long this
// leader has to wait before it sends more, 0 if it need not.
func (p *Partition) ChargeLeader(id metadata.BrokerID, n int, now time.Time) (wait time.Duration) {
	m := p.manager
	t := p.cfg.Load().LeaderThrottled
	named := t != "" && t.Has(p.key.Partition, int32(m.cfg.Self))
	moving := isMoveTarget(p.want.Load().state, id)
	if !named && !moving || !p.lags(id, now) {
		return 0
	}

	if named {
		wait = m.leaderQuota.charge(n, m.cfg.Broker().LeaderThrottledRate, now)
	}
	if moving && !p.sendsInflow(id) {
		wait = max(wait, m.balanceOut.charge(n, m.cfg.Broker().Balance.RateBytes, now))
	}
	return wait
}

// lags reports whether p leads, and its high watermark does not wait for the replica on broker id.
func (p *Partition) lags(id metadata.BrokerID, now time.Time) bool {
	f := p.lockMachine()
	defer p.unlockMachine()
	return p.machine.leads() && !p.machine.followers.counts(id, now, f.lag, f.eligible)
}

// sendsInflow reports whether the current fetch of the replica on broker id is exempt.
func (p *Partition) sendsInflow(id metadata.BrokerID) bool {
	f := p.lockMachine()
	defer p.unlockMachine()
	if !p.machine.leads() || p.machine.followers.followers[id] == nil {
		return false
	}
	follower := p.machine.followers.followers[id]
	follower.inflow.advance(follower.end, f.end)
	return follower.inflow.exempt
}

// noteReceived notes a response of n bytes with the high watermark hw, after which x's log ends at
// end. It returns how long x has to wait before it asks for more, 0 if it need not.
func (x *following) noteReceived(n int, end, hw int64, now time.Time) time.Duration {
	x.chargeMove(n, now) // by what held when they were asked for
	x.behind = end < hw
	x.caughtUp = x.caughtUp || !x.behind
	x.inflow.advance(end, hw)
	return max(x.charge(n, now), x.chargeMove(0, now), x.chargeDisk(n, now))
}

// chargeDisk is charge for a log directory that fills faster than the leaders upload. The pause delays
// acknowledgements, which slows producers down, and is too short to cost the place in the ISR.
func (x *following) chargeDisk(n int, now time.Time) time.Duration {
	p := x.p
	if !p.Config().Offloads() {
		return 0
	}
	return min(diskspace.Of(p.dir().Path()).Charge(n, now), p.manager.cfg.Broker().ReplicaLagTimeMax/4)
}

// isMoving reports whether x is a new replica of the planner's that has yet to catch up. From then
// on acknowledgements wait for it.
func (x *following) isMoving() bool {
	return !x.caughtUp && isMoveTarget(x.p.want.Load().state, x.p.manager.cfg.Self)
}

// chargeMove is charge for varve.balance.rate.bytes.
func (x *following) chargeMove(n int, now time.Time) time.Duration {
	if !x.isMoving() || x.inflow.exempt {
		return 0
	}
	m := x.p.manager
	return m.balanceIn.charge(n, m.cfg.Broker().Balance.RateBytes, now)
}

// charge notes that n bytes came from x's leader. It returns how long this follower has to wait
// before it asks for more, 0 if it need not. Only a follower that lacks committed records waits:
// acknowledgements wait for the others, or soon will.
func (x *following) charge(n int, now time.Time) time.Duration {
	m := x.p.manager
	p := x.p
	if t := p.cfg.Load().FollowerThrottled; t == "" || !x.behind || !t.Has(p.key.Partition, int32(m.cfg.Self)) ||
		slices.Contains(p.want.Load().state.ISR, m.cfg.Self) {
		return 0
	}
	return m.followerQuota.charge(n, m.cfg.Broker().FollowerThrottledRate, now)
}

// endPause ends x's pause if that is over, and returns true then. A follower that still owes for
// what it got has another pause.
func (x *following) endPause(now time.Time) bool {
	if now.Before(x.retryAt) {
		return false
	}

	x.retryAt = time.Time{}
	if wait := max(x.charge(0, now), x.chargeMove(0, now)); wait > 0 {
		x.retryAt = now.Add(wait)
	}
	return x.retryAt.IsZero()
}
