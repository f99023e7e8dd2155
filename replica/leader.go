package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// durable is what the log calls when more of it is on the disk, on the syncer's goroutine.
func (p *Partition) durable(int64) {
	if p.TakesWrites() {
		p.raise(time.Now())
	}
	p.manager.waiters.Touch(p.key)
}

// advance raises the high watermark as far as the in-sync replicas allow, and wakes those who wait
// for that.
func (p *Partition) advance(now time.Time) {
	if p.raise(now) {
		p.notifyRaised()
	}
}

// raise is advance for callers that wake those who wait in any case.
func (p *Partition) raise(now time.Time) (raised bool) {
	raised = p.machine.raise(p.lockMachine(), now)
	p.unlockMachine()
	return raised
}

// minISR returns how many in-sync replicas a write with acks=all needs and how many there are.
func (p *Partition) minISR() (need, have int) {
	p.machine.Lock()
	defer p.machine.Unlock()
	if !p.machine.leads() {
		return 0, 0
	}
	return min(int(p.cfg.Load().MinInsyncReplicas), p.machine.followers.replicas), len(p.machine.followers.committed)
}

// ISR returns how many replicas are in sync and how many there are, 0, 0 unless leading.
func (p *Partition) ISR() (inSync, replicas int) {
	p.machine.Lock()
	defer p.machine.Unlock()
	if !p.machine.leads() {
		return 0, 0
	}
	return len(p.machine.followers.committed), p.machine.followers.replicas
}

// NearReplica returns the in-sync follower from which a consumer on the given rack should read at
// offset: the one on that rack that has most. NoBroker: this leader is on that rack itself, no such
// follower is, or this broker does not lead.
func (p *Partition) NearReplica(rack string, offset int64) metadata.BrokerID {
	im := p.manager.image.Load()
	own := im.Brokers[p.manager.cfg.Self]
	if rack == "" || own == nil || own.Rack == rack {
		return metadata.NoBroker
	}

	p.machine.Lock()
	defer p.machine.Unlock()
	if !p.machine.leads() {
		return metadata.NoBroker
	}

	// A follower that does not have the log up to offset might answer OFFSET_OUT_OF_RANGE.
	near := metadata.NoBroker
	most := offset - 1
	for _, id := range p.machine.followers.committed {
		if f := p.machine.followers.followers[id]; f != nil && f.end > most && im.Live(id) &&
			im.Brokers[id].Rack == rack {
			near = id
			most = f.end
		}
	}
	return near
}

// anyOutside reports whether this broker leads and a replica is not in the ISR, one that a
// reassignment adds included.
func (p *Partition) anyOutside() bool {
	p.machine.Lock()
	defer p.machine.Unlock()
	return p.machine.leads() && p.machine.followers.anyOutside()
}

// notifyAppended tells the followers that the log has grown.
func (p *Partition) notifyAppended(now time.Time) {
	p.machine.noteAppend(p.lockMachine(), now)
	p.unlockMachine()
	p.watch.tell()
}

// ReplicaFetched notes that broker id, registered as epoch, has everything below offset on its disk
// and asks for what follows. The caller has checked that the follower's log does not diverge from
// that of leaderEpoch. NOT_LEADER_OR_FOLLOWER: that leader epoch is over. UNKNOWN_LEADER_EPOCH:
// this broker does not know of a replica there, and may hear of it soon.
func (p *Partition) ReplicaFetched(id metadata.BrokerID, epoch metadata.BrokerEpoch, leaderEpoch int32, offset int64,
	now time.Time) error {
	raised, checkISR, err := p.machine.noteFetch(p.lockMachine(), id, epoch, leaderEpoch, offset, now)
	p.unlockMachine()
	if errors.Is(err, kerr.UnknownLeaderEpoch) {
		return kafkaerr.New(kerr.UnknownLeaderEpoch, "broker %d has no replica of %s-%d here", id, p.topic,
			p.key.Partition)
	}

	if raised {
		p.notifyRaised()
	}
	if checkISR {
		p.manager.isr.enqueue(p)
	}
	return err
}

// proposeISR returns the change of the ISR that is due. From then on the change is under way, until
// applyISROutcome ends it.
func (p *Partition) proposeISR(now time.Time) (c metadata.ISRChange, ok bool) {
	held := p.heldReplicas(now)
	f := p.lockMachine()
	defer p.unlockMachine()
	f.held = held
	return p.machine.propose(f, now)
}

// applyISROutcome takes in Postgres's answer to a change. shrunk is true if a replica is no longer
// in sync, and grown is true if another one is in sync now.
func (p *Partition) applyISROutcome(c metadata.ISRChange, o metadata.ISROutcome, refused bool,
	now time.Time) (shrunk, grown bool) {
	awaitedBucket := p.bucketInSync.Load()
	raised, shrunk, grown := p.machine.applyISROutcome(p.lockMachine(), c, o, refused, now)
	p.unlockMachine()
	if raised || awaitedBucket != p.bucketInSync.Load() {
		p.notifyRaised()
	}
	return shrunk, grown
}

// watchers are callbacks, one for each follower. They are called when something happens that the
// follower's fetch may wait for.
type watchers struct {
	count atomic.Int32
	mu    struct {
		sync.Mutex
		byBroker map[metadata.BrokerID]watcher
	}
}

type watcher struct {
	owner any
	tell  func()
	ended chan struct{} // closed when nobody watches for this follower any more
}

// Watch registers a callback for the follower on broker id, in place of one that another owner has
// registered. f is called whenever records were appended or the leadership changed. It must not
// block, and may be called with the partition's mutex held.
func (p *Partition) Watch(id metadata.BrokerID, owner any, f func()) {
	w := &p.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.byBroker == nil {
		w.mu.byBroker = map[metadata.BrokerID]watcher{}
	}

	// handOver waits until nobody watches for the follower. So a callback that takes the
	// place of another one keeps its channel.
	ended := w.mu.byBroker[id].ended
	if ended == nil {
		ended = make(chan struct{})
	}

	w.mu.byBroker[id] = watcher{owner, f, ended}
	w.count.Store(int32(len(w.mu.byBroker)))
}

// Unwatch removes what owner registered for broker id, if no other owner has replaced it.
func (p *Partition) Unwatch(id metadata.BrokerID, owner any) {
	w := &p.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if x, ok := w.mu.byBroker[id]; ok && x.owner == owner {
		delete(w.mu.byBroker, id)
		close(x.ended)
	}
	w.count.Store(int32(len(w.mu.byBroker)))
}

// handOverWait bounds how long a leader waits for its successor.
const handOverWait = time.Second

// handOver waits until the successor no longer follows this leader. The successor then knows that
// it leads, and clients that are sent there find a leader. What is appended here meanwhile cannot
// be acknowledged with acks=all.
func (p *Partition) handOver(ctx context.Context, successor metadata.BrokerID) {
	// A follower's fetch session watches the partition until the follower forgets it.
	p.watch.mu.Lock()
	ended := p.watch.mu.byBroker[successor].ended
	p.watch.mu.Unlock()
	if ended == nil {
		return
	}

	limit := time.NewTimer(handOverWait)
	defer limit.Stop()
	select {
	case <-ended:
	case <-limit.C:
	case <-ctx.Done():
	}
}

func (w *watchers) tell() {
	// Every append comes here, so without a watcher it must not cost a lock.
	if w.count.Load() == 0 {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.mu.byBroker {
		x.tell()
	}
}

func (p *Partition) eligible(id metadata.BrokerID, epoch metadata.BrokerEpoch) bool {
	f := p.facts()
	return f.eligible(id, epoch)
}
