package replica

import (
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// simDisk is the log directory of a host: it outlives processes.
type simDisk struct {
	dir        metadata.DirID
	generation int64
	log        *simLog   // nil: it has none of the partition
	mark       int64     // the high watermark that was saved last
	memory     simMemory // of the metadata
	stuck      bool      // it does not answer
	short      bool      // it has lost records that it had said to be safe, and no process has found out yet
}

// unsynced is how many records a power cut could take.
func (d *simDisk) unsynced() int64 {
	if d.log == nil {
		return 0
	}
	return d.log.end() - d.log.safe
}

// restarted is what the next process finds: of what was not synced, the first left records.
func (d *simDisk) restarted(left int64) {
	if d.log != nil {
		d.log.recover(d.log.safe + left)
	}
}

// lacking is how the next process learns that the log is shorter than it was: it ends below the
// high watermark that was saved.
func (d *simDisk) lacking() int64 {
	if d.log.end() < d.mark {
		return d.log.end()
	}
	return -1
}

// harm does something to the disk of a host whose process has ended, if min.insync.replicas is made
// for that: fewer disks are harmed than in-sync replicas are needed, and somebody has everything.
func (w *simWorld) harm(h *simHost, how func()) {
	if w.setup.trouble != disksFail || h.process != nil || h.id == metadata.NoBroker {
		return
	}
	if whole, harmed := w.othersWhole(h.id); whole > 0 && harmed+1 < min(w.setup.minISR, w.setup.replicas) {
		how()
	}
}

// othersWhole counts the other replicas that count by what Postgres knows: those that have all
// their records, and those that have not.
func (w *simWorld) othersWhole(id metadata.BrokerID) (whole, harmed int) {
	now := w.postgres.now()
	p := now.partition
	for i, other := range p.Replicas {
		if other == id || !slices.Contains(p.ISR, other) && !slices.Contains(p.ELR, other) {
			continue
		}
		if d := &w.hostOf(now.brokers[other]).disk; d.log != nil && !d.short &&
			(p.Dirs[i] == d.dir || p.Dirs[i] == uuid.Nil) {
			whole++
		} else {
			harmed++
		}
	}
	return whole, harmed
}

// goesOnWithout reports whether another replica runs that has all that clients were told of, and
// can lead.
func (w *simWorld) goesOnWithout(h *simHost) bool {
	now := w.postgres.now()
	p := now.partition
	for i, other := range p.Replicas {
		at := w.hostOf(now.brokers[other])
		if other != h.id && slices.Contains(p.ISR, other) && metadata.Electable(p, i, now.brokers) &&
			at.process != nil && !at.disk.short {
			return true
		}
	}
	return false
}

// loseDisk puts an empty disk in place of the one that is broken.
func (h *simHost) loseDisk() {
	h.disk = simDisk{dir: h.w.newID()}
	h.w.tell("host %d of broker %d gets an empty disk", h.address, h.id)
}

// forget takes records away that the disk had said to be safe, some of those included that clients
// were told of.
func (h *simHost) forget() {
	if d := &h.disk; d.log != nil && d.mark > 0 && d.mark <= d.log.end() {
		d.log.recover(h.w.dice.Int64N(d.mark))
		d.short = true
		h.w.tell("the disk of host %d of broker %d has forgotten records, and has %s", h.address, h.id, d.log)
	}
}

// copyMachine starts a second process of the broker on a copy of its machine, while the first one
// goes on. Everybody hears of that at once: what the first one acknowledges until then is not on
// the copy, and nothing can be done about it.
func (h *simHost) copyMachine() {
	twin := h.w.hosts[len(h.w.hosts)-1]
	if h.w.setup.trouble != brokersCopied || twin.id != metadata.NoBroker {
		return
	}
	twin.id = h.id
	twin.disk = h.disk
	if l := h.disk.log; l != nil {
		twin.disk.log = l.clone()
		twin.disk.restarted(0)
	}
	h.w.tell("host %d is copied to host %d", h.address, twin.address)
	twin.start()
	for _, other := range h.w.hosts {
		if other.process != nil {
			other.process.load(0)
		}
	}
}
