package server

import (
	"sync"
	"time"

	"varve/internal/config"
	"varve/metadata"
	"varve/quota"
)

const (
	// burstPart is how much of what a quota allows in a window may be used at once. With answers of
	// fetchPart it keeps a client within 5 % of its quota over any window.
	burstPart = 0.025
	// fetchPart is the size of an answer to a fetch in the same measure.
	fetchPart = 0.01
	// shortestPause is the least that clients can be told of.
	shortestPause = time.Millisecond
	// firstSweep is how many budgets there are before any is forgotten.
	firstSweep = 1000
)

// budgets has what clients have used of their quotas. A budget stays when the connections of its
// clients end, until it is full again. It is safe for concurrent use.
type budgets struct {
	mu struct {
		sync.Mutex
		all map[quota.Share]*budget
		// sweepAt is how many there have to be for the full ones to be looked for.
		sweepAt int
	}
}

func newBudgets() *budgets {
	b := &budgets{}
	b.mu.all = map[quota.Share]*budget{}
	b.mu.sweepAt = firstSweep
	return b
}

// A budget is one quota, and how much of it is used. It is safe for concurrent use.
type budget struct {
	share quota.Share
	users int // how many terms have it; guarded by budgets.mu

	mu struct {
		sync.Mutex
		bucket quota.Bucket
		limit  quota.Limit
	}
}

// spend uses amount of the quota, and returns how long the client has to pause.
func (b *budget) spend(amount float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.bucket.Take(amount, b.mu.limit, now)
}

// spendIfAny uses amount of the quota if nothing is owed. Otherwise it returns how long the client
// has to pause before that.
func (b *budget) spendIfAny(amount float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	pause := b.mu.bucket.Pause(b.mu.limit, now)
	if pause >= shortestPause {
		return pause
	}

	b.mu.bucket.Take(amount, b.mu.limit, now)
	return 0
}

// full returns true if nothing of the quota is in use.
func (b *budget) full(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.bucket.Full(b.mu.limit, now)
}

// setLimit has the quota allow more or less from now on.
func (b *budget) setLimit(l quota.Limit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.limit = l
}

// terms are the quotas that count for a client. A budget is nil if there is no such quota.
type terms struct {
	produce, fetch, time, mutations *budget

	fetchBytes int // how much an answer to a fetch should have at most
	// longestTimePause bounds what one request costs of request_percentage: a sample, as in Kafka.
	longestTimePause time.Duration
}

// open returns the terms of a client, nil if no quota is for it. The caller gives them back to
// close. now is the time of the call.
func (b *budgets) open(q *metadata.Quotas, settings *config.Broker, user, clientID string, now time.Time) *terms {
	if q == nil || len(q.Limits) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	// The connections of a client share one budget for each quota.
	find := func(name string, limitOf func(value float64) quota.Limit) *budget {
		share, value, ok := quota.Find(q, name, user, clientID)
		if !ok {
			return nil
		}
		return b.useLocked(share, limitOf(value), now)
	}

	// What goes on all the time is spread over the window.
	samples := settings.QuotaSamples
	window := samples.Size.Seconds() * float64(max(1, samples.Number-1))
	spread := func(value float64) quota.Limit { return quota.Limit{Rate: value, Burst: value * window * burstPart} }

	t := &terms{longestTimePause: samples.Size}
	t.produce = find(quota.ProducerBytes, spread)
	t.fetch = find(quota.ConsumerBytes, func(value float64) quota.Limit {
		t.fetchBytes = int(min(value*window*fetchPart, defaultFetchBytes))
		return spread(value)
	})
	t.time = find(quota.RequestTime, func(value float64) quota.Limit { return spread(value / 100) }) // seconds a second

	// A topic has all its partitions at once (KIP-599).
	t.mutations = find(quota.Mutations, func(value float64) quota.Limit {
		s := settings.ControllerQuotaSamples
		return quota.Limit{Rate: value, Burst: value * s.Size.Seconds() * float64(s.Number)}
	})

	if t.produce == nil && t.fetch == nil && t.time == nil && t.mutations == nil {
		return nil
	}
	return t
}

// useLocked returns the budget of a share, for one more user of it.
func (b *budgets) useLocked(share quota.Share, limit quota.Limit, now time.Time) *budget {
	one := b.mu.all[share]
	if one == nil {
		b.sweepLocked(now)
		one = &budget{share: share}
		b.mu.all[share] = one
	}

	// The quota may have been changed since other clients began to use it.
	one.users++
	one.setLimit(limit)
	return one
}

// sweepLocked forgets the budgets that nobody uses and that are full: a new one would say the same.
// It does so when there are twice as many as after the last time, so that clients may come with any
// number of names.
func (b *budgets) sweepLocked(now time.Time) {
	if len(b.mu.all) < b.mu.sweepAt {
		return
	}

	for share, one := range b.mu.all {
		if one.users == 0 && one.full(now) {
			delete(b.mu.all, share)
		}
	}
	b.mu.sweepAt = max(firstSweep, 2*len(b.mu.all))
}

// close gives terms back. t may be nil.
func (b *budgets) close(t *terms) {
	if t == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	// The budgets stay: a client that comes back still owes what it has used.
	for _, one := range []*budget{t.produce, t.fetch, t.time, t.mutations} {
		if one != nil {
			one.users--
		}
	}
}
