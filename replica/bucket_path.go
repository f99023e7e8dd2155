package replica

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// BucketPath returns p's part in replication through the bucket.
func (p *Partition) BucketPath() bucketpath.Replica { return bucketReplica{p} }

// bucketReplica implements bucketpath.Replica.
type bucketReplica struct{ *Partition }

// inherited is a bucketpath.Response.Inheritable, and the epoch of the leader that has sent it.
type inherited struct {
	offset int64
	epoch  int32
}

func (p bucketReplica) Update(u bucketpath.Update) bool {
	changed := p.noteStored(u)
	p.checkBucketISR()
	return changed
}

func (p bucketReplica) noteStored(u bucketpath.Update) bool {
	f, m := p.lockMachine(), &p.machine
	defer p.unlockMachine()
	if !m.leads() {
		return false
	}
	before := m.available(&f)
	return m.noteStored(f, u, time.Now()) || m.available(&f) > before || u.Pointer.Bytes > 0
}

func (p bucketReplica) Notify() { p.notifyRaised() }

func (p bucketReplica) Path() bucketpath.Path {
	f := p.lockMachine()
	defer p.unlockMachine()
	return p.machine.path(f)
}

func (p bucketReplica) Serve(id metadata.BrokerID, offset int64, wantsBytes bool) (bucketpath.Response, int64) {
	f := p.lockMachine()
	defer p.unlockMachine()
	return p.machine.serve(f, id, offset, wantsBytes)
}

func (p bucketReplica) Inherited() (offset int64, leaderEpoch int32) {
	if told := p.inherited.Load(); told != nil {
		return told.offset, told.epoch
	}
	return 0, -1
}

func (p bucketReplica) RebuiltIn() int32 {
	p.machine.Lock()
	defer p.machine.Unlock()
	return max(p.machine.rebuilt, p.machine.partialIn)
}

func (p bucketReplica) RebuiltEnd() int64 {
	p.machine.Lock()
	defer p.machine.Unlock()
	return p.machine.rebuiltEnd
}

func (p *Partition) viaBucket() bool { return p.cfg.Load().Replication.ViaBucket }

// awaitsBucket reports whether even acks=1 has to wait for the high watermark.
func (p *Partition) awaitsBucket() bool { return p.viaBucket() || p.bucketInSync.Load() }

// checkBucketISR has the bucket put into the ISR, or taken out, if that is due.
func (p *Partition) checkBucketISR() {
	due := p.machine.isBucketChangeDue(p.lockMachine())
	p.unlockMachine()
	if due {
		p.manager.isr.enqueue(p)
	}
}

// notifyRaised wakes those who wait for the high watermark. Through the bucket that includes followers, whose consumers
// have waited long enough.
func (p *Partition) notifyRaised() {
	p.manager.waiters.Touch(p.key)
	if p.viaBucket() {
		p.watch.tell()
	}
}

// applyPath follows a change of the role or the topic's settings.
func (p *Partition) applyPath() {
	if p.viaBucket() {
		p.manager.cfg.Hub.Changed.Notify()
	} else {
		p.inherited.Store(nil)
	}
	if p.TakesWrites() {
		p.notifyAppended(time.Now()) // followers may have waited for the bucket
		p.checkBucketISR()
	}
}

// checkPath refuses records that could not be committed.
func (p *Partition) checkPath() error {
	if p.viaBucket() && (bucketReplica{p}).Path() == bucketpath.Refusing {
		return kafkaerr.New(kerr.NotEnoughReplicas,
			"%s replicates through the bucket, which takes no records: see varve cluster status", p.name())
	}
	return nil
}
