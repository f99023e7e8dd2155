package share

import (
	"slices"
	"time"

	"varve/fetch"
	"varve/internal/share/delivery"
)

// A queue is the fetches that wait for a partition, in order of arrival. One at a time has the turn to read and
// acquire, and passes it on while records are left. So a record wakes one fetch, and no two read the same bytes.
type queue struct {
	waiters []*waiter
	turn    *waiter
	tail    extent // what partition.tailBytes was measured for

	// Nobody gets the turn during a read from the bucket, or the backoff after readErr.
	blocked bool
	readErr error
}

// An extent is the offsets [from, to) that a fetch may read.
type extent struct{ from, to int64 }

func (p *partition) enqueue(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.waiters = append(p.mu.waiters, w)
	if p.mu.machine != nil {
		p.configureLocked()
	}
}

func (p *partition) dequeue(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.used = time.Now()
	p.dequeueLocked(w)
	p.grantLocked()
}

func (p *partition) dequeueLocked(w *waiter) {
	if i := slices.Index(p.mu.waiters, w); i >= 0 {
		p.mu.waiters = slices.Delete(p.mu.waiters, i, i+1)
	}
	if p.mu.turn == w {
		p.mu.turn = nil
	}
}

func (p *partition) wakeAllLocked() {
	for _, w := range p.mu.waiters {
		notify(w.fetch.wake)
	}
}

// grantLocked gives the turn to the first fetch that has a use for it.
func (p *partition) grantLocked() {
	if p.mu.turn != nil || len(p.mu.waiters) == 0 {
		return
	}
	e, ok := p.readableLocked()
	if !ok || e != p.mu.tail {
		p.tailBytes.Store(0)
	}
	if !ok {
		return
	}
	for _, w := range p.mu.waiters {
		if p.tailBytes.Load() == 0 || w.fetch.satisfied() {
			p.mu.turn = w
			notify(w.fetch.wake)
			return
		}
	}
}

// readableLocked returns what a fetch may read now, if anything.
func (p *partition) readableLocked() (e extent, ok bool) {
	if p.mu.machine == nil || p.mu.blocked || !p.cfg.Store.Reachable() {
		return e, false
	}
	e.from, ok = p.mu.machine.NextOffset()
	o := p.replica.Offsets()
	if e.to = o.HighWatermark; p.mu.settings.ReadCommitted {
		e.to = o.LastStable
	}
	if p.cfg.Memory.ShareWindows.Free() < 0 { // only an empty window may grow, so that all still make progress
		s := p.mu.machine.Stats()
		ok = ok && (e.from < s.EndOffset || s.StartOffset == s.EndOffset)
	}
	return e, ok && e.from < e.to
}

func (p *partition) canAcquire() (ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.machine != nil {
		_, ok = p.mu.machine.NextOffset()
	}
	return ok
}

// takeTurn updates the status of w, and returns what to read if it has the turn.
func (p *partition) takeTurn(w *waiter) *read {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.loading = !p.mu.attempted
	if w.Err = p.mu.closed; w.Err == nil {
		w.Err = p.mu.readErr
	}
	if p.grantLocked(); p.mu.turn != w {
		return nil
	}
	e, ok := p.readableLocked()
	if !ok {
		p.mu.turn = nil
		return nil
	}
	f := w.fetch
	return &read{extent: e, committed: p.mu.settings.ReadCommitted, remoteBytes: f.remoteBytes,
		last:     min(p.mu.machine.LastWanted(f.MaxRecords-f.records, f.RecordLimit), e.to-1),
		minBytes: int(f.minBytes.Load()), maxBytes: min(f.MaxBytes/len(f.waiters), f.MaxBytes-f.bytes)}
}

// serve reads and acquires records for w, if it has the turn. Locks begin after the read, which holds no mutex.
func (p *partition) serve(w *waiter) {
	f := w.fetch
	if len(w.Acquired) > 0 || f.records >= f.MaxRecords || f.bytes >= f.MaxBytes {
		return
	}
	r := p.takeTurn(w)
	if r == nil {
		return
	}
	p.read(r)

	p.step(func(machine *delivery.Partition, now time.Time) (e delivery.Effects) {
		p.mu.turn = nil
		if !p.usableLocked(r, f) {
			w.Err = p.mu.readErr
			return machine.LogStartMoved(p.replica.Offsets().LogStart, now)
		}
		w.Acquired, e = machine.Acquire(delivery.Fetch{Member: f.Session.ID, MaxRecords: f.MaxRecords - f.records,
			BatchSize: f.BatchSize, RecordLimit: f.RecordLimit, Offset: r.from, Batches: r.batches}, now)
		if len(w.Acquired) > 0 {
			p.dequeueLocked(w)
		}
		return e
	})

	r.keep(w.Acquired)
	r.Err = w.Err
	w.PartitionResult = r.PartitionResult
	p.cfg.Fetcher.Count([]fetch.PartitionResult{r.PartitionResult})
	f.bytes += r.Records.Bytes
	f.remoteBytes += r.coldBytes()
	for _, a := range w.Acquired {
		f.records += int(a.Last - a.First + 1)
	}
}

// usableLocked reports whether f is to acquire what was read. If not, it notes what to wait for.
func (p *partition) usableLocked(r *read, f *pendingFetch) bool {
	switch {
	case r.from < p.replica.Offsets().LogStart, f.Session.ended.Load(), r.committed != p.mu.settings.ReadCommitted:
		return false
	case r.Err != nil || len(r.batches) == 0:
		p.blockLocked(r)
		return false
	case f.bytes > 0 && r.Records.Bytes > r.maxBytes: // only a response's first batch may exceed the limits
		return false
	case r.isShort():
		p.mu.tail = r.extent
		p.tailBytes.Store(int64(r.Records.Bytes))
		return f.satisfied()
	}
	return true
}

// blockLocked holds back all fetches until the read may succeed, but for no longer than readBackoff.
func (p *partition) blockLocked(r *read) {
	p.mu.blocked, p.mu.readErr = true, readError(r.Err)
	pending := r.Pending()
	notify(p.wake) // the leader may have changed
	p.running.Go(func() {
		sleep(p.ctx, readBackoff, pending)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.blocked, p.mu.readErr = false, nil
		p.grantLocked()
	})
}
