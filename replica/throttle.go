package replica

import (
	"math"
	"slices"
	"sync"
	"time"

	"varve/metadata"
)

// A quota bounds the bytes per second of throttled replication: leader.replication.throttled.rate
// and follower.replication.throttled.rate. They count for the replicas that the topic names, except
// those that acknowledgements wait for. Bytes that have passed are owed, and time pays for them.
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

// ChargeLeader notes that n bytes were sent to the replica on broker id. It returns how long this
// leader has to wait before it sends more, 0 if it need not.
func (p *Partition) ChargeLeader(id metadata.BrokerID, n int, now time.Time) time.Duration {
	if !p.throttledFor(id, now) {
		return 0
	}
	return p.manager.leaderQuota.charge(n, p.manager.cfg.Broker().LeaderThrottledRate, now)
}

// throttledFor reports whether the leader's quota counts for the replica on broker id: the topic
// names it, and the high watermark does not wait for that replica.
func (p *Partition) throttledFor(id metadata.BrokerID, now time.Time) bool {
	if t := p.cfg.Load().LeaderThrottled; t == "" || !t.Has(p.key.Partition, int32(p.manager.cfg.Self)) {
		return false
	}

	f := p.lockMachine()
	defer p.unlockMachine()
	return p.machine.leads() && !p.machine.followers.counts(id, now, f.lag, f.eligible)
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
	if wait := x.charge(0, now); wait > 0 {
		x.retryAt = now.Add(wait)
	}
	return x.retryAt.IsZero()
}
