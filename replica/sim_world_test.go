package replica

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/metadata"
)

// simWorld is one partition: hosts with its logs, processes that lead and follow, messages between
// them, and Postgres.
type simWorld struct {
	setup      simSetup
	dice       *rand.Rand
	source     *rand.PCG
	now        time.Time
	postgres   *simPostgres
	hosts      []*simHost // by address
	checker    simChecker
	bucket     simBucket
	lastRecord int
	lastID     uint64
	clients    []*simClient // that write transactions
	// transactions were begun.
	transactions int
	terms        int  // leader epochs that somebody took up
	telling      bool // the story is wanted
	story        []string
}

func newSimWorld(s simSetup, telling bool) *simWorld {
	w := &simWorld{setup: s, source: rand.NewPCG(0, 0), now: time.Unix(1000, 0)}
	w.dice = rand.New(w.source)
	w.checker.w = w
	w.bucket.settings = config.Replication{ViaBucket: s.bucket, NoFallback: s.strict}
	w.bucket.fences.objects = map[string][]byte{}

	p := &metadata.Partition{BucketInSync: s.bucket}
	row := &simRow{version: 1, partition: p, minISR: s.minISR, brokers: map[metadata.BrokerID]*metadata.Broker{},
		processes: map[metadata.BrokerID]simRegistered{}, generations: map[metadata.DirID]int64{}}
	for i := range s.brokers {
		id := metadata.BrokerID(i + 1)
		h := &simHost{w: w, address: int32(i + 1), id: id, disk: simDisk{dir: w.newID()}}
		w.hosts = append(w.hosts, h)
		row.brokers[id] = &metadata.Broker{ID: id, Port: h.address, Dirs: []metadata.DirID{h.disk.dir}, Fenced: true}
		if i < s.replicas {
			p.Replicas = append(p.Replicas, id)
			p.ISR = append(p.ISR, id)
			p.Dirs = append(p.Dirs, uuid.Nil)
		}
	}
	w.hosts = append(w.hosts, &simHost{w: w, address: int32(s.brokers + 1), id: metadata.NoBroker}) // for a copy
	p.Leader = p.Replicas[0]
	w.postgres = &simPostgres{w: w, rows: []*simRow{row}, heard: map[metadata.BrokerID]time.Time{},
		durable: s.trouble != disksUnasked}
	for _, h := range w.hosts {
		h.start()
	}
	if s.transactions {
		w.clients = newSimClients()
	}
	w.goWell(3, true)
	w.telling = telling // what went well is no news
	w.tell("in the beginning: %s", w.postgres.now())
	for _, h := range w.hosts[:s.brokers] {
		w.tell("broker %d on host %d has %s", h.id, h.address, h.disk.log)
	}
	return w
}

// newID returns an id that a replay gives again.
func (w *simWorld) newID() (id uuid.UUID) {
	w.lastID++
	binary.BigEndian.PutUint64(id[:], w.lastID)
	return id
}

// tell adds to the story, if somebody wants to read it.
func (w *simWorld) tell(format string, args ...any) {
	if w.telling {
		w.story = append(w.story, fmt.Sprintf("%7.1fs  ", w.now.Sub(time.Unix(1000, 0)).Seconds())+fmt.Sprintf(format,
			args...))
	}
}

// hostOf returns the host that has the address of b.
func (w *simWorld) hostOf(b *metadata.Broker) *simHost { return w.hosts[b.Port-1] }

// goWell has everything go its way for some rounds, with no fault.
func (w *simWorld) goWell(rounds int, producing bool) {
	for range rounds {
		w.now = w.now.Add(300 * time.Millisecond)
		for _, h := range w.hosts {
			if p := h.process; p != nil {
				p.load(0)
				for range 5 {
					p.runErrand()
				}
				p.beat()
				if producing {
					p.produce(true)
				}
				w.transact(p, producing)
				p.await()
				p.shipAtOnce()
				p.proposeISR()
				p.changeISR()
				p.ask()
			}
		}

		for w.deliver() {
		}
		for _, h := range w.hosts {
			for range 4 { // Postgres is asked again as long as it does not answer
				if p := h.process; p != nil {
					p.changeISR()
					p.answerProducers()
				}
			}
		}
		w.postgres.elect(metadata.KeepLeader)
		if w.setup.trouble == machinesVanish {
			w.postgres.takeOver()
		}
		w.checkBucket()
	}
}

// deliver has every process take the messages that it has now, and reports whether there were any.
func (w *simWorld) deliver() (some bool) {
	for _, h := range w.hosts {
		if p := h.process; p != nil {
			p.goOn()
			for range len(p.inbox) {
				some = true
				p.receive(0)
			}
		}
	}
	return some
}

// heal ends all faults, and reports whether the partition is healthy again within half a minute.
func (w *simWorld) heal() (healthy bool) {
	w.tell("all faults end")
	for _, h := range w.hosts {
		h.disk.stuck = false
		if h.process != nil && h.process.stopping {
			h.process.stop()
		}
	}
	for round := range 100 {
		for _, h := range w.hosts {
			if w.belongs(h) {
				h.start()
			} else if h.process != nil {
				h.kill()
			}
		}
		w.goWell(1, round < 2)
		if w.checker.wrong != "" || w.healthy() {
			return true
		}
	}
	return false
}

// belongs reports whether a host is the one on which its broker has to run, when somebody has
// noticed that there are two: that with the directory that Postgres knows.
func (w *simWorld) belongs(h *simHost) bool {
	now := w.postgres.now()
	if h.id == metadata.NoBroker {
		return false
	}
	at := dirOf(now.partition, h.id)
	for _, other := range w.hosts {
		if other.id == h.id && other != h && at != uuid.Nil && other.disk.dir == at {
			return h.disk.dir == at && w.hostOf(now.brokers[h.id]) == h
		}
	}
	return true
}

// healthy reports whether the partition is led, all its replicas are in sync, and what the leader
// has is acknowledged.
func (w *simWorld) healthy() bool {
	now := w.postgres.now()
	p := now.partition
	if p.Leader == metadata.NoBroker || len(p.ISR) < len(p.Replicas) || p.Reassigning() {
		return false
	}
	leader := w.hostOf(now.brokers[p.Leader]).process
	return leader != nil && leader.role.leads() && leader.role.epoch == p.LeaderEpoch &&
		leader.role.hw == leader.disk.log.end() && w.allDecided(leader)
}
