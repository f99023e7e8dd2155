package replica

import (
	"cmp"
	"context"
	"slices"

	"varve/internal/config"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// simBucket has the slices of the partition's tail objects. Only elections make garbage.
type simBucket struct {
	settings     config.Replication
	configuredAt int // how many versions Postgres had when settings were set
	fences       simFences
	takenOverIn  int32 // the leader epoch of the last takeover
	segments     []simRecord
	slices       []*simSlice // by the Sequence of their objects
	reported     simPosition // the latest one in Postgres

	promised   int64          // the highest watermark that was reached outside a fallback
	unanswered []*simDecision // whose EndTxn waits
	answered   []int          // commits of which the bucket alone must tell
	direct     int            // transactions up to this one may have been replicated directly
	changed    bool           // since the last check
}

type simSlice struct {
	epoch      int32
	base       int64
	log        []simRecord // the writer's, from offset 0
	end        int64
	committed  int64 // the writer's high watermark
	epochStart int64
	stored     bool
	sent       bool // it is not on its way any more
	checked    bool // its writer has read the fences since
}

type simPosition struct {
	offset                 int64
	lastEpoch, leaderEpoch int32
}

// simShipper is a stream of package ship, in one leader epoch.
type simShipper struct {
	began       bool
	epoch       int32
	cut, stored int64
	waiting     []int // the objects on their way
}

var simBucketActions = []simAction{
	{"cut a slice", 80, running((*simProcess).cutSlice), 0},
	{"ship at once", 150, running((*simProcess).shipAtOnce), 0},
	{"complete a PUT", 80, func(w *simWorld, _ *simHost) { w.completePut() }, 0},
	{"read the fences", 100, running((*simProcess).readFences), 0},
	{"hear from the bucket", 100, running((*simProcess).hearFromBucket), 0},
	{"report the position", 60, running((*simProcess).reportPosition), toPostgres},
	{"sweep", 100, func(w *simWorld, _ *simHost) { w.sweep() }, 0},
	{"hand the partition over", 40, func(w *simWorld, h *simHost) { w.handOverTo(h) }, 0},
	{"change the path", 10, func(w *simWorld, _ *simHost) {
		if !w.setup.strict && w.postgres.settled() {
			w.bucket.settings = config.Replication{ViaBucket: w.dice.IntN(5) > 0, NoFallback: w.dice.IntN(3) > 0}
			w.bucket.configuredAt = len(w.postgres.rows)
			w.tell("the topic has the settings %+v", w.bucket.settings)
		}
	}, 0},
}

// handOverTo is a clean election, which the new leader learns first.
func (w *simWorld) handOverTo(h *simHost) {
	now := w.postgres.now()
	next := *now.partition
	if h.process == nil || next.Leader == metadata.NoBroker || !slices.Contains(next.ISR, h.id) ||
		!metadata.Electable(&next, slices.Index(next.Replicas, h.id), now.brokers) {
		return
	}
	next.Leader, next.LeaderEpoch, next.PartitionEpoch = h.id, next.LeaderEpoch+1, next.PartitionEpoch+1
	w.postgres.change(&next, "a handover")
	h.process.load(0)
}

func (p *simProcess) isShipping() bool {
	return p.role.leads() && p.shipper.began && p.shipper.epoch == p.role.epoch
}

func (p *simProcess) cutSlice() {
	if !p.w.setup.bucket || !p.role.leads() {
		return
	}
	b, s, l, opening := &p.w.bucket, &p.shipper, p.disk.log, !p.isShipping()
	if opening {
		*s = simShipper{began: true, epoch: p.role.epoch}
		if max(p.role.rebuilt, p.role.partialIn) == p.role.epoch { // progress.continueRebuild
			s.cut = p.role.rebuiltEnd
		} else if at := b.reported.later(p.inherited); at.offset > 0 && at.offset <= l.end() &&
			l.records[at.offset-1].epoch == at.lastEpoch {
			s.cut = at.offset
		}
		if n := int64(len(b.segments)); n > s.cut && l.has(n-1, b.segments[n-1]) {
			s.cut = n
		}
	}
	if end := max(s.cut, l.durable); opening || end > s.cut {
		s.waiting = append(s.waiting, len(b.slices))
		b.slices = append(b.slices, &simSlice{epoch: s.epoch, base: s.cut, end: end, committed: p.role.hw,
			epochStart: p.role.epochStart, log: slices.Clip(l.records)})
		s.cut = end
	}
}

func (a simPosition) later(b simPosition) simPosition {
	if cmp.Or(cmp.Compare(a.leaderEpoch, b.leaderEpoch), cmp.Compare(a.offset, b.offset)) > 0 {
		return a
	}
	return b
}

// completePut stores any object, also one of a leader that is long gone.
func (w *simWorld) completePut() {
	open := slices.DeleteFunc(slices.Clone(w.bucket.slices), func(s *simSlice) bool { return s.sent })
	if len(open) > 0 {
		w.store(open[w.dice.IntN(len(open))])
	}
}

func (w *simWorld) store(s *simSlice) {
	if !s.sent {
		s.sent, s.stored, w.bucket.changed = true, true, true
		w.tell("the bucket gets offsets [%d, %d) from the leader of epoch %d", s.base, s.end, s.epoch)
	}
}

func (p *simProcess) shipAtOnce() {
	if p.w.setup.bucket {
		p.await()
		p.cutSlice()
		for _, i := range p.shipper.waiting {
			p.w.store(p.w.bucket.slices[i])
		}
		p.readFences()
		p.hearFromBucket()
	}
}

// readFences is Write.confirm.
func (p *simProcess) readFences() {
	for _, i := range p.shipper.waiting {
		if s := p.w.bucket.slices[i]; s.sent && !s.checked {
			s.checked = p.chain().Read(context.Background()) == nil
		}
	}
}

// hearFromBucket is stream.update, and then Shipper.watch.
func (p *simProcess) hearFromBucket() {
	update := func(u bucketpath.Update) {
		if p.role.noteStored(p.facts(), u, p.w.now) {
			p.raised()
		}
	}
	for s := &p.shipper; len(s.waiting) > 0 && p.w.bucket.slices[s.waiting[0]].checked; s.waiting = s.waiting[1:] {
		// This is stream.dropFenced. The replica may not have acted on that image yet.
		image := p.memory.row
		if image.version < p.chain().Version() {
			break
		}
		if !bucketpath.Counts(image.partition, s.epoch) {
			continue
		}

		slice := p.w.bucket.slices[s.waiting[0]]
		s.stored = slice.end
		update(bucketpath.Update{LeaderEpoch: s.epoch, Opened: true, Stored: s.stored, Pointer: bucketpath.Pointer{
			Object: bucketpath.Object{Sequence: int64(s.waiting[0])}, Base: slice.base, End: slice.end,
			Bytes: slice.end - slice.base}})
	}
	update(bucketpath.Update{LeaderEpoch: p.role.epoch})
}

func (p *simProcess) positionAt(offset int64) simPosition {
	if offset = min(offset, p.disk.log.end()); offset == 0 {
		return simPosition{}
	}
	return simPosition{offset, p.disk.log.records[offset-1].epoch, p.role.epoch}
}

func (p *simProcess) reportPosition() {
	if b := &p.w.bucket; p.isShipping() {
		b.reported = b.reported.later(p.positionAt(bucketpath.Inheritable(p.shipper.stored, p.role.hw)))
	}
}

func (p *simProcess) inherit(m *simMessage) { p.inherited = p.positionAt(m.path.Inheritable) }

// resolve returns the records of a response.
func (b *simBucket) resolve(m *simMessage) (records []simRecord) {
	if len(m.path.Pointers) == 0 {
		return m.records
	}
	for _, pointer := range m.path.Pointers {
		s := b.slices[pointer.Sequence]
		if !s.stored {
			break
		}
		records = append(records, s.log[max(s.base, m.offset+int64(len(records))):s.end]...)
	}
	return records
}

// lastLeader returns the last slice of the latest leader.
func (b *simBucket) lastLeader() *simSlice {
	last := &simSlice{}
	for _, s := range b.slices {
		if s.stored && s.epoch >= last.epoch {
			last = s
		}
	}
	return last
}

// contents returns the segments, and behind them the tail up to its first gap if it continues them.
func (b *simBucket) contents() []simRecord {
	history, n := b.lastLeader().log, len(b.segments)
	log := make([]simRecord, max(len(history), n)+1)
	if n == 0 || n <= len(history) && history[n-1] == b.segments[n-1] {
		b.counting(func(s *simSlice, end int64) {
			if s.base < end {
				copy(log[s.base:], s.log[s.base:end])
			}
		})
	}
	copy(log, b.segments)
	return log[:slices.Index(log, simRecord{})]
}

// counting calls f with the end of that part of each slice which agrees with the latest leader's history.
func (b *simBucket) counting(f func(s *simSlice, end int64)) {
	last := b.lastLeader()
	for _, s := range b.slices {
		end := s.base
		for end < min(s.end, int64(len(last.log))) && s.log[end].epoch == last.log[end].epoch {
			end++
		}
		if s.stored {
			f(s, end)
		}
	}
}

// sweep deletes the slices that a later leader has cut off.
func (w *simWorld) sweep() {
	w.bucket.counting(func(s *simSlice, end int64) {
		if end == s.base && end < s.end {
			s.stored, w.bucket.changed = false, true
			w.tell("the sweeper deletes offsets [%d, %d) of epoch %d", s.base, s.end, s.epoch)
		}
	})
}

// promise notes a high watermark that shows new records.
func (p *simProcess) promise() {
	b := &p.w.bucket
	if !p.role.leads() || p.role.hw <= int64(len(p.w.checker.facts)) {
		return
	}
	if !p.replication.ViaBucket || !p.replication.NoFallback && p.role.path(p.facts()) == bucketpath.Fallback {
		b.direct = p.w.transactions
	} else {
		b.promised, b.changed = p.role.hw, true
	}
}

// answerCommits is the coordinator's response to EndTxn.
func (b *simBucket) answerCommits() {
	b.unanswered = slices.DeleteFunc(b.unanswered, func(d *simDecision) bool {
		left := metadata.Decision{Commit: d.commit}
		if !d.delivered {
			left.Left = []metadata.TopicPartition{{}}
		}
		if bucketpath.DelaysResponse(left, func(metadata.TopicPartition) bool { return true }) {
			return false
		}
		if d.commit && d.number > b.direct {
			b.answered, b.changed = append(b.answered, d.number), true
		}
		return true
	})
}

// checkBucket loses all disks and Postgres: the bucket alone must have all that was promised.
func (w *simWorld) checkBucket() {
	b, c := &w.bucket, &w.checker
	if !w.setup.bucket || c.wrong != "" || c.blind() {
		return
	}

	// A takeover could begin at any time.
	if n := int64(len(c.facts)); w.postgres.settled() && w.postgres.now().partition.BucketInSync && n > b.promised {
		b.promised, b.changed = n, true
	}
	if b.answerCommits(); !b.changed {
		return
	}
	b.changed = false
	log := b.contents()

	for offset, fact := range c.facts[:b.promised] {
		if offset >= len(log) || log[offset] != fact.record {
			c.fail("the bucket lacks at offset %d %s", offset, fact)
		}
	}
	for _, n := range b.answered {
		if !slices.ContainsFunc(log, func(r simRecord) bool { return r.txn.number == n && r.txn.marker == simCommit }) {
			c.fail("a restore would abort transaction %d, whose commit was acknowledged", n)
		}
	}
}
