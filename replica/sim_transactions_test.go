package replica

import (
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// simPart is the part that a record has in a transaction. Each transaction has a number of its own.
type simPart struct {
	number   int
	producer metadata.Producer
	sequence int32
	marker   simMarker
}

type simMarker int8

const (
	simData simMarker = iota
	simAbort
	simCommit
)

// batch is what the log would have of the record.
func (r simRecord) batch(offset int64) record.Batch {
	x := r.txn
	if x.marker != simData {
		m := record.NewMarker(x.producer.ID, x.producer.Epoch, record.Marker{Commit: x.marker == simCommit}, 0)
		m.SetBaseOffset(offset)
		return m
	}
	b := record.NewBuilder()
	b.ProducerID = x.producer.ID
	b.ProducerEpoch = x.producer.Epoch
	b.BaseSequence = x.sequence
	b.Transactional = true
	built := b.Add(0, nil, nil).Build()
	built.SetBaseOffset(offset)
	return built
}

// takeIn has the log know of the producer of a record at an offset.
func (l *simLog) takeIn(r simRecord, offset int64) {
	if r.txn.number == 0 {
		return
	}
	if l.producers == nil {
		l.producers = &commitlog.ProducerState{}
	}
	aborted, ok, err := l.producers.Take(r.batch(offset))
	if err != nil {
		panic(err) // a leader has taken it
	}
	if ok {
		l.aborted = append(l.aborted, aborted)
	}
}

// learnProducers reads the log anew.
func (l *simLog) learnProducers() {
	if l.producers == nil {
		return
	}
	l.producers = nil
	l.aborted = nil
	for offset, r := range l.records {
		l.takeIn(r, int64(offset))
	}
}

// simClient is a producer of transactions, with the part of its coordinator. That never fails: what
// it has decided is in Postgres. A client that is old has one epoch for all transactions.
type simClient struct {
	producer metadata.Producer
	old      bool
	number   int   // of its transaction; 0: none runs
	sequence int32 // of the next record
	sent     int   // records of the transaction, and how many of them are acknowledged
	acked    int

	decided   map[int]bool // how each transaction ended: true for a commit
	decisions []*simDecision
}

// simDecision is a marker that has yet to be written.
type simDecision struct {
	number    int
	producer  metadata.Producer
	commit    bool
	fences    bool
	delivered bool
}

func newSimClients() []*simClient {
	return []*simClient{{producer: metadata.Producer{ID: 1}, decided: map[int]bool{}},
		{producer: metadata.Producer{ID: 2}, decided: map[int]bool{}},
		{producer: metadata.Producer{ID: 3}, old: true, decided: map[int]bool{}}}
}

// simLate is a first batch of which the coordinator has said that its transaction runs, and that
// has yet to be appended.
type simLate struct {
	client *simClient
	part   simPart
	pass   commitlog.Pass
}

// simTxnActions are what producers of transactions and their coordinators do.
var simTxnActions = []simAction{
	{"write in a transaction", 150, func(w *simWorld, h *simHost) {
		if p := w.leaderFrom(h); p != nil {
			p.writeIn(w.clients[w.dice.IntN(len(w.clients))])
		}
	}, 0},
	{"append a late batch", 60, running((*simProcess).appendLate), 0},
	{"end a transaction", 60, func(w *simWorld, _ *simHost) {
		w.end(w.clients[w.dice.IntN(len(w.clients))], w.dice.IntN(2) == 0)
	}, 0},
	{"write markers", 100, func(w *simWorld, h *simHost) {
		if p := w.leaderFrom(h); p != nil {
			p.writeMarkers(w.clients[w.dice.IntN(len(w.clients))])
		}
	}, 0},
}

// leaderFrom returns a process that leads, as far as it knows: that of the host or the next one.
func (w *simWorld) leaderFrom(h *simHost) *simProcess {
	for i := range w.hosts {
		if p := w.hosts[(int(h.address)-1+i)%len(w.hosts)].process; p != nil && p.role.leads() {
			return p
		}
	}
	return nil
}

// writeIn has a client write a record in its transaction, or begin one. The leader does what
// package ingest does.
func (p *simProcess) writeIn(c *simClient) {
	if !p.takesAll() || c.sent > c.acked {
		return // the client has yet to hear of its last record
	}
	if c.number == 0 {
		if c.old && len(c.decisions) > 0 {
			return // the coordinator does not let it join before the marker is there
		}
		p.w.transactions++
		c.number = p.w.transactions
	}

	part := simPart{number: c.number, producer: c.producer, sequence: c.sequence}
	gate, pass := p.producers().Gate(c.producer.ID, c.producer.Epoch)
	switch {
	case gate == commitlog.GateOccupied:
		return
	case gate.Begins():
		c.sent++
		c.sequence++
		p.late = append(p.late, simLate{c, part, pass})
		if p.w.dice.IntN(3) > 0 {
			p.appendLate()
		}
		return
	}
	c.sent++
	c.sequence++
	p.appendPart(c, part)
}

// takesAll returns true if the leader takes records that all in-sync replicas have to have.
func (p *simProcess) takesAll() bool {
	m := &p.role
	return m.leads() && len(m.followers.committed) >= min(p.image.minISR, m.followers.replicas)
}

// producers returns what the log knows of producers, which may be nothing.
func (p *simProcess) producers() *commitlog.ProducerState {
	if p.disk.log.producers == nil {
		p.disk.log.producers = &commitlog.ProducerState{}
	}
	return p.disk.log.producers
}

// appendLate appends the oldest first batch, unless a marker has come since the coordinator was
// asked.
func (p *simProcess) appendLate() {
	if len(p.late) == 0 {
		return
	}
	x := p.late[0]
	p.late = p.late[1:]
	if p.takesAll() && mayBegin(p.producers(), x.part.producer.ID, x.part.producer.Epoch, x.pass) {
		p.appendPart(x.client, x.part)
	}
}

// appendPart appends a record of a transaction, if the log allows it.
func (p *simProcess) appendPart(c *simClient, part simPart) {
	if p.producers().Check(simRecord{txn: part}.batch(p.disk.log.end())) != nil {
		return
	}
	p.appendAll(part, func() {
		if c.number == part.number {
			c.acked++
		}
	})
	p.w.tell("broker %d takes record %d of transaction %d at offset %d", p.id, p.w.lastRecord, part.number,
		p.disk.log.end()-1)
}

// appendAll appends a record of which somebody has to hear when all in-sync replicas have it.
func (p *simProcess) appendAll(part simPart, heard func()) {
	r := p.take(part)
	p.waiting = append(p.waiting, simProduced{record: r, offset: p.disk.log.end() - 1, heard: heard})
	p.role.noteAppend(p.facts(), p.w.now)
	p.written()
}

// end decides the transaction of a client, which commits only what is acknowledged.
func (w *simWorld) end(c *simClient, commit bool) {
	if c.number == 0 || c.sent == 0 {
		return
	}
	commit = commit && c.acked == c.sent
	d := &simDecision{number: c.number, producer: c.producer, commit: commit, fences: !c.old || c.acked < c.sent}
	c.decided[c.number] = commit
	c.decisions = append(c.decisions, d)
	w.bucket.unanswered = append(w.bucket.unanswered, d)
	if d.fences { // also an old client that has lost a record begins anew
		d.producer.Epoch++
		c.producer.Epoch++
		c.sequence = 0
	}
	c.number = 0
	c.sent = 0
	c.acked = 0
	w.tell("transaction %d is decided: commit %v", d.number, commit)
}

// writeMarkers writes what the coordinator of a client has decided.
func (p *simProcess) writeMarkers(c *simClient) {
	for _, d := range slices.Clone(c.decisions) {
		if !p.takesAll() {
			return
		}
		heard := func() {
			d.delivered = true
			c.decisions = slices.DeleteFunc(c.decisions, func(d *simDecision) bool { return d.delivered })
		}
		if p.producers().Concluded(d.producer.ID, d.producer.Epoch, d.fences) {
			p.waiting = append(p.waiting, simProduced{record: simRecord{epoch: p.role.epoch},
				offset: p.disk.log.end() - 1, heard: heard})
			continue
		}

		part := simPart{number: d.number, producer: d.producer, marker: simAbort}
		if d.commit {
			part.marker = simCommit
		}
		if p.producers().Check(simRecord{txn: part}.batch(p.disk.log.end())) != nil {
			heard() // a later marker has ended whatever was open
			continue
		}
		p.appendAll(part, heard)
		p.w.tell("broker %d takes the marker of transaction %d at offset %d", p.id, d.number, p.disk.log.end()-1)
	}
}

// transact is what clients and coordinators do while all goes well. Without producing, what runs is
// brought to its end.
func (w *simWorld) transact(p *simProcess, producing bool) {
	for _, c := range w.clients {
		if producing && p.role.leads() {
			p.writeIn(c)
		}
		if c.number != 0 && (!producing || c.sent > 1) {
			w.end(c, true)
		}
		p.writeMarkers(c)
	}
}

// allDecided returns true if readers of committed records can read all that the leader has, or wait
// for an operator alone.
func (w *simWorld) allDecided(leader *simProcess) bool {
	l := leader.disk.log
	if l.producers == nil {
		return true
	}
	stable := l.producers.LastStable(leader.role.hw)
	return stable == l.end() || w.hangs(l.records[stable].txn)
}

// hangs returns true if a transaction was ended, and an unclean election has given up its marker.
// As in Kafka, that is for kafka-transactions.sh to find and abort, unless its producer comes back.
func (w *simWorld) hangs(part simPart) bool {
	if w.checker.unclean == 0 {
		return false
	}
	_, decided := w.outcome(part.number)
	waits := slices.ContainsFunc(w.clients, func(c *simClient) bool {
		return slices.ContainsFunc(c.decisions, func(d *simDecision) bool { return d.number == part.number })
	})
	return decided && !waits
}

// committed looks at what readers of committed records see of a process: everything of committed
// transactions, nothing of others.
func (c *simChecker) committed(p *simProcess) {
	l := p.disk.log
	if l == nil || l.producers == nil || c.blind() || c.givingUp || c.unclean > 0 || p.role.hw > l.end() {
		return
	}
	stable := l.producers.LastStable(p.role.hw)
	if stable < c.stable && c.leadsNow(p) {
		c.lost("broker %d lets readers of committed records read up to offset %d, and it was %d before", p.id, stable,
			c.stable)
		return
	}

	for ; p.stable < stable; p.stable++ {
		part := l.records[p.stable].txn
		if part.number == 0 || part.marker != simData {
			continue
		}
		commit, decided := c.w.outcome(part.number)
		hidden := slices.ContainsFunc(l.aborted, func(a commitlog.AbortedTxn) bool {
			return a.ProducerID == part.producer.ID && a.FirstOffset <= p.stable && p.stable <= a.LastOffset
		})
		if !decided || commit == hidden {
			c.lost("broker %d: offset %d is of transaction %d; decided: %v, committed: %v, hidden from readers: %v",
				p.id, p.stable, part.number, decided, commit, hidden)
			return
		}
	}
	c.stable = max(c.stable, stable)
}

// leadsNow returns true if a process is the one that Postgres knows to lead, and its high watermark
// has reached the beginning of its leader epoch. Others may be behind.
func (c *simChecker) leadsNow(p *simProcess) bool {
	now := c.w.postgres.now()
	return p.role.leads() && p.role.hw >= p.role.epochStart && now.partition.Leader == p.id &&
		now.partition.LeaderEpoch == p.role.epoch && c.w.postgres.isRegistered(p.id, p.epoch)
}

// outcome returns how a transaction ended, if it did.
func (w *simWorld) outcome(number int) (commit, decided bool) {
	for _, c := range w.clients {
		commit, decided = c.decided[number]
		if decided {
			return commit, true
		}
	}
	return false, false
}
