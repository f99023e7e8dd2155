package replica

import (
	"slices"
	"strconv"

	"github.com/google/uuid"

	"varve/metadata"
)

// simAgreement is the row of table history: on which history of the database the brokers have
// agreed, and how.
type simAgreement struct {
	server       string    // which history the server wrote that they agreed on
	id, before   uuid.UUID // of the agreement, and of the one before it
	version      int64     // of the settlement
	settledEpoch int32     // the partition epoch before it
	opened       string    // which history the hearing is about
	hearing      metadata.Hearing
	waited       bool                // the hearing has had its time
	late         []metadata.BrokerID // who came after it
	latest       uuid.UUID           // of which agreement the latest memory is that was heard
}

// settled reports whether changes are accepted: settled_history().
func (pg *simPostgres) settled() bool { return pg.now().agreed.server == pg.server }

// inDoubt reports whether a broker that remembers an earlier history has yet to say what.
func (pg *simPostgres) inDoubt() bool {
	a := &pg.now().agreed
	return !pg.settled() || slices.ContainsFunc(pg.w.hosts, func(h *simHost) bool {
		knows := h.disk.memory.row
		return knows != nil && knows.agreed.id != a.id && !slices.Contains(a.hearing.Heard, h.id)
	})
}

// lateUnread reports whether a broker that came late has yet to read what became of what it
// brought: if that is forgotten now, nobody remembers it as settled.
func (pg *simPostgres) lateUnread() bool {
	a := &pg.now().agreed
	return slices.ContainsFunc(pg.w.hosts, func(h *simHost) bool {
		knows := h.disk.memory.row
		return knows != nil && knows.agreed.id != a.id && slices.Contains(a.late, h.id)
	})
}

// failOver has a standby take over that lacks the last commits. If it never followed the primary
// that is gone, it is one of the primary before that.
func (pg *simPostgres) failOver(lacks int, neverFollowed bool) {
	// what a broker knows that was not heard last time is not compared with what the others agreed
	// on without it
	if pg.settled() && (pg.inDoubt() || pg.lateUnread()) {
		pg.w.checker.admitted = true
	}
	rows := pg.rows
	timeline := pg.timeline
	if neverFollowed && pg.before != nil {
		rows = pg.before.rows
		timeline = pg.before.timeline
	}
	rows = rows[:max(len(rows)-lacks, 1)]
	pg.before = &simPostgres{rows: pg.rows, timeline: pg.timeline}
	pg.rows = slices.Clip(rows)
	pg.timeline = timeline + 1
	pg.server = "timeline " + strconv.Itoa(pg.timeline)
	pg.w.tell("Postgres fails over to %s, which ends at v%d instead of v%d. %s", pg.server, pg.now().version,
		pg.before.now().version, pg.now())
	for _, h := range pg.w.hosts {
		if p := h.process; p != nil && p.changing != nil {
			p.changing.answered = false // the server that is gone does not answer any more: the next one is asked
		}
	}
}

// testify is Store.Testify.
func (pg *simPostgres) testify(t metadata.Testimony) (settled bool) {
	if pg.settled() {
		pg.testifyLate(t)
		return true
	}

	next := *pg.now()
	a := &next.agreed
	if a.opened != pg.server {
		a.opened = pg.server
		a.hearing = metadata.OpenHearing(next.version, next.brokers, pg.w.now)
		a.latest = a.id
	}

	if t.Memory != nil {
		if t.Memory.Version > a.hearing.Known {
			a.latest = t.Memory.History.ID
		}
		next.remember(metadata.Recall(next.image(), t, a.hearing.Known), t.Memory)
	}
	a.hearing = a.hearing.Hear(t, pg.w.now)
	if a.hearing.Over(pg.w.now) {
		next.settle(pg)
	}

	pg.rows = append(pg.rows, &next)
	if pg.w.telling {
		pg.w.tell("broker %d testifies, and remembers %s. Heard %v, awaited %v, settled %t. Postgres v%d: %s", t.By,
			told(t.Memory), a.hearing.Heard, a.hearing.Awaited, pg.settled(), next.version, &next)
	}
	pg.w.checker.elections()
	return pg.settled()
}

// settle agrees on the history, and has the partition begin new epochs.
func (r *simRow) settle(pg *simPostgres) {
	a := &r.agreed
	p := *r.partition
	a.server = a.opened
	a.before = a.latest
	a.id = pg.w.newID()
	a.late = nil
	a.settledEpoch = p.PartitionEpoch
	a.waited = !pg.w.now.Before(a.hearing.OpenedAt.Add(metadata.HearingPatience))
	floor := metadata.EpochFloor(pg.w.now.AddDate(57, 0, 0)) // the simulated clock begins long ago
	p.LeaderEpoch = max(p.LeaderEpoch, floor) + metadata.EpochGap
	p.PartitionEpoch = max(p.PartitionEpoch, floor) + metadata.EpochGap
	r.partition = pg.w.bucket.afterFailover(&p)
	r.version = max(r.version, a.hearing.Known, int64(floor)) + metadata.EpochGap
	a.version = r.version
}

// remember writes what the database had forgotten.
func (r *simRow) remember(f metadata.Forgotten, memory *metadata.Image) {
	for _, p := range f.Partitions {
		r.partition = p
	}
	if len(f.Configs) > 0 {
		r.minISR = minISROf(memory)
	}
}

// testifyLate is Store.testifyLate, for a broker that was away while the others agreed.
func (pg *simPostgres) testifyLate(t metadata.Testimony) {
	next := *pg.now()
	a := &next.agreed
	if t.Memory == nil || t.Memory.History.ID == a.id || slices.Contains(a.hearing.Heard, t.By) {
		return
	}

	next.version = max(next.version, t.Memory.Version) // a broker accepts no lower one than it has seen
	if t.Memory.History.ID != a.before {
		pg.w.checker.admitted = pg.w.checker.admitted || t.Memory.Version > a.hearing.Known
		a.hearing.Heard = a.hearing.Hear(metadata.Testimony{By: t.By}, pg.w.now).Heard
		pg.commit(&next, "broker %d comes from a history that nobody knows here", t.By)
		return
	}

	settlement := metadata.Settlement{Version: a.version, Heard: a.hearing.Heard, Brokers: next.brokers}
	p, lost := settlement.RecallLate(next.partition, t.Memory.Partition(next.partition.TopicPartition), a.settledEpoch)
	if p != next.partition {
		next.partition = pg.w.bucket.afterFailover(p)
		a.settledEpoch = t.Memory.Partition(p.TopicPartition).PartitionEpoch
	}
	a.hearing.Heard = a.hearing.Hear(metadata.Testimony{By: t.By}, pg.w.now).Heard
	a.late = append(slices.Clip(a.late), t.By)
	if lost && a.waited { // else nobody had given it the time to come
		pg.w.checker.admitted = true
	}
	pg.commit(&next, "broker %d comes late, and remembers %s; lost: %t", t.By, told(t.Memory), lost)
}

const simMinISR = "min.insync.replicas"

// image is what a broker remembers of the row, and testifies.
func (r *simRow) image() *metadata.Image {
	p := r.partition
	topic := &metadata.Topic{ID: p.TopicID, Name: "t", Partitions: []*metadata.Partition{p},
		Configs: map[string]string{simMinISR: strconv.Itoa(r.minISR)}}
	return &metadata.Image{Version: r.version, Brokers: r.brokers,
		Topics:  map[metadata.TopicID]*metadata.Topic{topic.ID: topic},
		History: metadata.History{ID: r.agreed.id, Before: r.agreed.before}}
}

func minISROf(im *metadata.Image) int {
	n, _ := strconv.Atoi(im.Topics[uuid.Nil].Configs[simMinISR])
	return n
}

// told describes a memory.
func told(im *metadata.Image) string {
	if im == nil {
		return "nothing"
	}
	r := simRow{partition: im.Topics[uuid.Nil].Partitions[0]}
	return "v" + strconv.FormatInt(im.Version, 10) + ", " + r.String()
}

// simMemory is what a broker knows of the metadata: the last image, and what it learned from
// answers since.
type simMemory struct {
	row     *simRow // nil: nothing
	learned *metadata.Partition
}

// testimony is what can be said of the database.
func (m simMemory) testimony(by metadata.BrokerID) metadata.Testimony {
	if m.row == nil {
		return metadata.Testimony{By: by}
	}
	row := *m.row
	if m.learned != nil && m.learned.PartitionEpoch > row.partition.PartitionEpoch {
		row.partition = m.learned
	}
	return metadata.Testimony{By: by, Memory: row.image()}
}

// learn is Publisher.Learn: a broker remembers what it has changed before it acts on it, and writes
// it down if that excludes a replica.
func (p *simProcess) learn(s *metadata.Partition) {
	m := &p.memory
	was := m.row.partition
	if m.learned != nil && m.learned.PartitionEpoch > was.PartitionEpoch {
		was = m.learned
	}
	if was.PartitionEpoch < s.PartitionEpoch {
		m.learned = s
	}
	if metadata.Excludes(was, s) {
		p.writeDown()
	}
}

// writeDown has the disk keep what the broker remembers, for its next process: here at once, while
// Publisher.keep takes half a second for an image.
func (p *simProcess) writeDown() {
	if p.memory.row != nil {
		p.disk.memory = p.memory
	}
}

// load is Publisher.loadOnce with Publisher.agree: the broker publishes what Postgres has, or had a
// moment ago, if that follows from what it knows. Else it testifies first.
func (p *simProcess) load(ago int) {
	pg := p.w.postgres
	m := &p.memory
	row := pg.rows[max(len(pg.rows)-1-ago, 0)]
	known := *m
	if known.row == nil {
		known = p.recollected
	}
	if !pg.settled() || known.row != nil && known.row.agreed.id != row.agreed.id {
		if !pg.testify(known.testimony(p.id)) && m.row != nil {
			return
		}
		row = pg.now()
	}

	if m.row != nil && row.version < m.row.version {
		return
	}
	// What a process reads first is no older than itself. So it never has less than the process
	// before it had learned.
	if m.row == nil && row.version < int64(p.epoch) {
		row = pg.now()
	}

	if pg.settled() {
		p.recollected = simMemory{}
	}
	m.row = row
	if m.learned != nil && row.partition.PartitionEpoch >= m.learned.PartitionEpoch {
		m.learned = nil
	}
	p.writeDown()
	p.apply(row)
}
