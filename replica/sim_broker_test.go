package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/bucket/fence"
	"varve/internal/config"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// simHost is a computer with one log directory, on which one process of a broker runs at a time.
type simHost struct {
	w       *simWorld
	address int32
	id      metadata.BrokerID
	disk    simDisk
	process *simProcess // nil: none runs
}

// simProcess is a process of a broker. What only the process knows ends with it.
type simProcess struct {
	w           *simWorld
	host        *simHost
	disk        *simDisk
	id          metadata.BrokerID
	incarnation uuid.UUID
	epoch       metadata.BrokerEpoch
	stopping    bool
	deposed     bool // another process is registered as this broker
	inbox       []*simMessage
	heldUp      []*simMessage // requests whose goroutine has not gone on yet

	memory      simMemory // what it knows of the metadata
	recollected simMemory // what the process before it wrote down, until nobody has to hear of it any more

	// Its replica, which the machine of package replica leads.
	image     *simRow // the last one that concerned it, nil: none yet
	role      machine
	open      bool // the machine knows the log
	due       bool // the machine has yet to look at the image
	errands   []errand
	following *follow     // whom the fetcher copies, nil: nobody
	asking    *simMessage // its fetch that has no answer yet
	changing  *simChange  // nil: nothing
	waiting   []simProduced
	shown     int64 // offsets below were compared with what clients were told
	stable    int64 // offsets below were compared with how their transactions ended
	late      []simLate

	replication config.Replication
	shipper     simShipper
	inherited   simPosition
	fences      *fence.Chain // see chain
	rebuilding  simRebuild
}

// simProduced is a record whose producer waits for all in-sync replicas.
type simProduced struct {
	record simRecord
	offset int64
	heard  func() // of its acknowledgement; nil: nobody is to know
}

// simLag is replica.lag.time.max.ms.
const simLag = 10 * time.Second

// start runs a new process on the host if there is none, and the cluster lets it in: after it has
// said what the process before it wrote down.
func (h *simHost) start() {
	if h.process != nil || h.id == metadata.NoBroker || !h.w.postgres.testify(h.disk.memory.testimony(h.id)) {
		return
	}
	p := &simProcess{w: h.w, host: h, disk: &h.disk, id: h.id, incarnation: h.w.newID(), recollected: h.disk.memory,
		role: newMachine(h.id)}
	if p.register(false) {
		h.process = p
		h.disk.short = h.disk.short && h.w.postgres.durable // else its registration has said so
		h.w.tell("broker %d starts on host %d, with %s", h.id, h.address, h.disk.log)
	}
}

// register is Node.register, and the generation that begins before a broker may lead.
func (p *simProcess) register(rejoin bool) (registered bool) {
	r := metadata.Registration{ID: p.id, Incarnation: p.incarnation, Host: "host", Port: p.host.address,
		Durable: p.w.postgres.durable, Rejoin: rejoin,
		Dirs: []metadata.DirID{p.disk.dir}, Generations: map[metadata.DirID]int64{p.disk.dir: p.disk.generation}}
	epoch, err := p.w.postgres.register(r)
	var stale *metadata.StaleDirs
	if errors.As(err, &stale) {
		p.w.tell("the log directory of host %d is an older copy of itself", p.host.address)
		p.disk.dir = p.w.newID()
		return p.register(rejoin)
	}
	if err != nil {
		return false
	}
	if p.epoch != 0 {
		p.w.tell("broker %d registers again on host %d", p.id, p.host.address)
	}
	p.epoch = epoch
	p.turn()
	return true
}

// turn begins the next generation of the log directory: first on the disk, then in Postgres. A
// process that was replaced must not: its disk would pass for the newer one.
func (p *simProcess) turn() {
	if p.deposed {
		return
	}
	p.disk.generation++
	p.w.postgres.raiseGeneration(p.id, p.epoch, p.disk.dir, p.disk.generation)
}

// beat is Node.beatOrRejoin.
func (p *simProcess) beat() {
	if p.memory.row == nil {
		return
	}
	err := p.w.postgres.heartbeat(p.id, p.epoch, p.memory.row.version)
	if errors.Is(err, kerr.StaleBrokerEpoch) && p.memory.row.agreed.id == p.w.postgres.now().agreed.id {
		p.register(true)
	}
}

// produce appends a record as a leader does. Its producer waits for all in-sync replicas, or for
// nobody.
func (p *simProcess) produce(all bool) {
	m := &p.role
	if p.role.path(p.facts()) == bucketpath.Refusing {
		return
	}
	if !m.leads() || all && len(m.followers.committed) < min(p.image.minISR, m.followers.replicas) {
		return
	}
	record := p.take(simPart{})
	if all {
		p.waiting = append(p.waiting, simProduced{record: record, offset: p.disk.log.end() - 1})
	}
	m.noteAppend(p.facts(), p.w.now)
	p.written()
	p.w.tell("broker %d takes record %d at offset %d", p.id, record.id, p.disk.log.end()-1)
}

// take appends the next record to the leader's log.
func (p *simProcess) take(txn simPart) simRecord {
	p.w.lastRecord++
	record := simRecord{epoch: p.role.epoch, id: p.w.lastRecord, txn: txn}
	p.disk.log.append(record)
	return record
}

// sync has the disk make durable what was written.
func (p *simProcess) sync() {
	if p.disk.unsynced() > 0 && !p.disk.stuck {
		p.disk.log.sync()
		p.raise()
	}
}

// await waits for the disk, if brokers do.
func (p *simProcess) await() {
	if p.w.postgres.durable {
		p.sync()
	}
}

// written takes what was appended for durable if nobody waits for the disk.
func (p *simProcess) written() {
	if !p.w.postgres.durable {
		p.disk.log.durable = p.disk.log.end()
		p.raise()
	}
}

// raise is Partition.progress.
func (p *simProcess) raise() {
	if p.role.leads() && p.role.raise(p.facts(), p.w.now) {
		p.raised()
	}
}

// raised tells the checker how far the high watermark has come.
func (p *simProcess) raised() {
	p.promise()
	p.w.checker.visible(p)
	p.w.checker.committed(p)
}

// answerProducers is Partition.Acked for those that wait. They look when they are woken: this
// replica may have had other roles meanwhile.
func (p *simProcess) answerProducers() {
	m := &p.role
	p.waiting = slices.DeleteFunc(p.waiting, func(x simProduced) bool {
		reached := m.hw > x.offset
		leads := m.leads() && m.since <= x.record.epoch
		if reached && leads {
			p.w.checker.acknowledged(p, x)
			if x.heard != nil {
				x.heard()
			}
		}
		return reached || !leads
	})
}

// cutPower ends the process, and what was not synced is gone in part, or all. If nobody waited for
// the disk, that may be something that clients were told of; then another replica has to have it.
func (h *simHost) cutPower() {
	left := h.w.dice.Int64N(h.disk.unsynced() + 1)
	if !h.w.postgres.durable && left < h.disk.unsynced() {
		if !h.w.goesOnWithout(h) {
			return
		}
		h.disk.short = true
	}
	h.process = nil
	h.disk.restarted(left)
	h.w.tell("host %d of broker %d loses its power, and has %s", h.address, h.id, h.disk.log)
	if h.disk.short {
		// noticed at once: until then it counts for in sync, and that it may lack something is the
		// price of varve.durability=async
		h.w.postgres.fence(h.id)
	}
}

// kill ends the process. The operating system still writes what it was given.
func (h *simHost) kill() {
	h.process = nil
	h.disk.restarted(h.disk.unsynced())
	h.w.tell("broker %d is killed on host %d", h.id, h.address)
}

// stop is a clean end, of which the first call is the beginning.
func (p *simProcess) stop() {
	if !p.stopping {
		p.stopping = true
		p.w.postgres.beginShutdown(p.id, p.epoch, false)
		return
	}
	p.saveMark()
	p.host.kill()
	p.turn()
	p.w.postgres.beginShutdown(p.id, p.epoch, true)
}

// saveMark is what the checkpointer does.
func (p *simProcess) saveMark() {
	if p.open {
		p.disk.mark = p.role.mark()
	}
}
