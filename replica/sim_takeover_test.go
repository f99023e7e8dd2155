package replica

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/internal/replication/bucketisr"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// simTakeoverActions are for machines that vanish. A process that gets no step for a while is a paused one.
var simTakeoverActions = []simAction{
	{"vanish", 12, func(_ *simWorld, h *simHost) { h.vanish() }, 0},
	{"forget the end of a log", 20, func(w *simWorld, h *simHost) {
		if w.setup.strict && h.process == nil {
			h.forget()
		}
	}, 0},
	{"replace the leader", 25, func(w *simWorld, _ *simHost) { w.replaceLeader() }, 0},
	{"take over", 60, func(w *simWorld, _ *simHost) { w.postgres.takeOver() }, 0},
	{"take over from a live leader", 15, func(w *simWorld, _ *simHost) {
		if len(w.postgres.now().partition.Replicas) == 1 {
			w.postgres.electFromBucket()
		}
	}, 0},
	{"go on with a takeover", 60, running((*simProcess).runErrand), toPostgres},
	{"upload", 20, running((*simProcess).upload), toPostgres},
	{"complete a fence", 30, func(w *simWorld, _ *simHost) { w.bucket.fences.complete(w) }, 0},
	{"fail Postgres over briefly", 10, func(w *simWorld, _ *simHost) { w.forgetBucketChanges() }, 0},
}

// vanish takes a machine away with its disk, whatever that has.
func (h *simHost) vanish() {
	if h.id != metadata.NoBroker {
		h.process = nil
		h.loseDisk()
	}
}

// replaceLeader is what the others do when all in-sync replicas are silent. These may well live.
func (w *simWorld) replaceLeader() {
	for range w.hosts {
		if leader := w.postgres.now().partition.Leader; leader != metadata.NoBroker {
			w.postgres.fence(leader)
		}
	}
	w.postgres.takeOver()

	leader := w.postgres.now().brokers[w.postgres.now().partition.Leader]
	if leader == nil || w.hostOf(leader).process == nil {
		return
	}
	p := w.hostOf(leader).process
	p.load(0)
	for range w.dice.IntN(8) {
		p.runErrand()
	}
}

// takeOver is Store.TakeOver.
func (pg *simPostgres) takeOver() {
	if pg.now().partition.Leader == metadata.NoBroker {
		pg.electFromBucket()
	}
}

// electFromBucket also replaces a leader that lives, as if that could not write.
func (pg *simPostgres) electFromBucket() {
	now := pg.now()
	if !now.partition.BucketInSync {
		return
	}

	isLeader := func(b *metadata.Broker) bool { return b.ID == now.partition.Leader }
	rules := bucketisr.Placement{Excludes: isLeader, Turn: pg.w.dice.IntN(4)}
	next := bucketisr.Elect(now.partition, now.brokers, rules)
	if next != now.partition && pg.settled() {
		pg.w.bucket.takenOverIn = next.LeaderEpoch
	}
	pg.change(next, "a takeover")
}

// forgetBucketChanges has Postgres lose its last commits, if they only added the bucket or took it out. A lost election
// needs a broker that remembers it, which a disk that vanishes cannot promise.
func (w *simWorld) forgetBucketChanges() {
	pg, lacks := w.postgres, 0
	for i := len(pg.rows) - 1; i >= max(w.bucket.configuredAt, 1); i-- {
		row, before := pg.rows[i], pg.rows[i-1]
		if row.partition.BucketInSync == before.partition.BucketInSync || row.agreed.id != before.agreed.id ||
			!slices.Equal(row.partition.ISR, before.partition.ISR) ||
			!slices.Equal(row.partition.ELR, before.partition.ELR) ||
			row.partition.LeaderEpoch != before.partition.LeaderEpoch {
			break
		}
		lacks++
	}
	if lacks > 0 && !pg.inDoubt() && !pg.lateUnread() {
		pg.failOver(lacks, false)
	}
}

// afterFailover is cluster.RemoveBucketAfterFailover.
func (b *simBucket) afterFailover(p *metadata.Partition) *metadata.Partition {
	next := *p
	next.BucketInSync = p.BucketInSync && b.isStrict()
	return &next
}

func (b *simBucket) isStrict() bool { return b.settings.ViaBucket && b.settings.NoFallback }

// simFences is the part of the store that package fence uses. A PUT may time out, and arrive at any later time.
type simFences struct {
	objstore.Bucket
	objects map[string][]byte
	late    []simFencePut
	isSlow  bool
}

type simFencePut struct {
	key         string
	data        []byte
	ifNoneMatch bool
}

var errSimTimeout = errors.New("no response")

func (f *simFences) Put(_ context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	put := simFencePut{key, make([]byte, o.Size), o.IfNoneMatch}
	if _, err := body.ReadAt(put.data, 0); err != nil {
		return err
	}
	if f.isSlow {
		f.late = append(f.late, put)
		return errSimTimeout
	}
	return f.apply(put)
}

func (f *simFences) apply(put simFencePut) error {
	if f.objects[put.key] != nil && put.ifNoneMatch {
		return objstore.ErrExists
	}
	f.objects[put.key] = put.data
	return nil
}

func (f *simFences) complete(w *simWorld) {
	if len(f.late) > 0 {
		i := w.dice.IntN(len(f.late))
		err := f.apply(f.late[i])
		w.tell("the fence %q of version %s arrives late: %v", f.late[i].key, bytes.TrimSpace(f.late[i].data), err)
		f.late = slices.Delete(f.late, i, i+1)
	}
}

func (f *simFences) Get(_ context.Context, key string, _, _ int64) (io.ReadCloser, error) {
	if f.objects[key] == nil {
		return nil, objstore.ErrNotFound
	}
	return io.NopCloser(bytes.NewReader(f.objects[key])), nil
}

func (f *simFences) List(_ context.Context, _, _ string, each func(objstore.ObjectInfo) bool) error {
	for _, key := range slices.Sorted(maps.Keys(f.objects)) {
		each(objstore.ObjectInfo{Key: key})
	}
	return nil
}

func (p *simProcess) chain() *fence.Chain {
	if p.fences == nil {
		p.fences = fence.NewChain(&p.w.bucket.fences, uuid.Nil)
	}
	return p.fences
}

// A simRebuild is how far a process has come with Restorer.Rebuild.
type simRebuild struct {
	epoch     int32
	fenced    bool
	listed    []simRecord // what segments and tails had; nil: it has not looked
	final     int64       // as replay.CommittedEnd found it
	isFilling bool        // the log takes the tail
	state     int64       // from which a partial log goes on; 0: the log gets the whole tail
}

// rebuild takes one step, so that anything can happen between the fence, the listing and the upload.
func (p *simProcess) rebuild(e readBucket) event {
	b, r := &p.w.bucket, &p.rebuilding
	if r.epoch != e.epoch {
		*r = simRebuild{epoch: e.epoch}
	}

	switch {
	case !r.fenced:
		b.fences.isSlow = p.w.dice.IntN(3) == 0
		r.fenced = p.chain().Raise(context.Background(), p.image.version) == nil
		p.w.tell("broker %d writes a fence of version %d: %t", p.id, p.image.version, r.fenced)
		return p.again(e, e.epoch)
	case r.listed == nil && p.resume(e):
		r.isFilling = true
		p.w.tell("broker %d goes on from the state at offset %d", p.id, r.state)
		p.happens(tailEvent{epoch: e.epoch, start: rebuilt.State{Offset: r.state}, isPartial: true})
		return p.again(e, e.epoch)
	case r.listed == nil:
		r.listed, r.final = b.contents(), b.committedEnd()
		p.w.tell("broker %d lists the bucket, which has %d records", p.id, len(r.listed))
		return p.again(e, e.epoch)
	case r.isFilling:
		return p.fill(e)
	case p.mayFill(e):
		r.isFilling = true
		p.happens(tailEvent{epoch: e.epoch, start: rebuilt.State{Offset: int64(len(b.segments))}})
		return p.again(e, e.epoch)
	case p.w.postgres.now().partition.LeaderEpoch != e.epoch || !p.w.postgres.settled():
		return p.again(e, e.epoch) // no segment becomes live
	}

	// As in replay.LocalLog.supersedes, a log with a later history is left alone.
	if l := p.disk.log; l.end() == 0 || l.records[l.end()-1].epoch <= b.lastLeader().epoch {
		b.segments, b.changed = r.listed, true
	}
	var epochs simLog
	for _, record := range b.segments {
		epochs.append(record)
	}
	return bucketEvent{epoch: e.epoch, end: epochs.end(), epochs: epochs.epochs,
		own: append([]commitlog.EpochEntry(nil), p.disk.log.epochs...)}
}

// mayFill is the conditions of replay and of Partition.fill. Now and then the disk lacks room.
func (p *simProcess) mayFill(e readBucket) bool {
	r, segments := &p.rebuilding, p.w.bucket.segments
	isWhole := p.image.partition.BucketInSync && int64(len(r.listed)) >= r.final
	hasTail := len(r.listed) > len(segments) && slices.Equal(r.listed[:len(segments)], segments)
	return isWhole && hasTail && p.disk.log.end() == 0 && p.image.partition.LeaderEpoch == e.epoch &&
		p.w.dice.IntN(8) > 0
}

// fill appends some of the tail to the log, so that the process may die with any part of it.
func (p *simProcess) fill(e readBucket) event {
	r, l := &p.rebuilding, p.disk.log
	if p.image.partition.LeaderEpoch != e.epoch {
		return nil
	}

	rest := r.listed[l.end():]
	if len(rest) > 0 {
		if p.w.dice.IntN(3) == 0 {
			rest = rest[:1+p.w.dice.IntN(len(rest))]
		}
		for _, record := range rest {
			l.append(record)
		}
		p.w.tell("broker %d writes the tail into its log, up to offset %d", p.id, l.end())
	}
	if l.end() < int64(len(r.listed)) {
		return p.again(e, e.epoch)
	}

	l.sync()
	return bucketEvent{epoch: e.epoch, end: l.end(), final: &r.final, filled: true, isPartial: r.state > 0}
}

// resume is pass.resume. It reads only what the last leader has shipped, and goes on from a committed offset of that.
func (p *simProcess) resume(e readBucket) bool {
	b, r := &p.w.bucket, &p.rebuilding
	if b.takenOverIn != e.epoch || p.image.partition.LeaderEpoch != e.epoch || len(p.image.partition.Replicas) > 1 ||
		!p.image.partition.BucketInSync || !p.replication.ViaBucket || p.disk.log.end() > 0 || p.w.dice.IntN(5) == 0 {
		return false
	}

	recent := simBucket{slices: slices.DeleteFunc(slices.Clone(b.slices), func(s *simSlice) bool {
		return !s.stored || s.epoch != bucketisr.LastLed(e.epoch)
	})}
	if len(recent.slices) == 0 {
		return false
	}

	// A state is at an offset where the leader's log has once ended.
	summary := recent.slices[p.w.dice.IntN(len(recent.slices))]
	if summary.committed <= int64(len(b.segments)) || summary.committed < summary.epochStart {
		return false
	}

	recent.segments = summary.log[:summary.committed]
	listed, final := recent.contents(), recent.committedEnd()
	if int64(len(listed)) < final {
		return false
	}
	r.listed, r.final, r.state = listed, final, summary.committed
	return true
}

// completeLog takes some steps, while the partial log takes writes. The records before it are there already, for the
// checker's sake. So it only checks that the bucket has them.
func (p *simProcess) completeLog(e completeLog) event {
	isOver := p.image.partition.LeaderEpoch != e.epoch
	if !isOver && p.w.dice.IntN(4) > 0 {
		return p.again(e, e.epoch)
	}

	r, whole := &p.rebuilding, p.w.bucket.contents()
	if int64(len(whole)) < r.state || !slices.Equal(whole[:r.state], r.listed[:r.state]) {
		p.w.checker.fail("the bucket lacks records before the state at offset %d", r.state)
	}
	if now := p.w.postgres.now().partition; now.LeaderEpoch == e.epoch && !now.BucketInSync {
		p.w.checker.fail("the bucket has left the ISR, although the log of broker %d would not outlast a crash", p.id)
	}
	failed := isOver || p.w.dice.IntN(4) == 0
	p.disk.log.isPartial = failed
	p.w.tell("broker %d has the first records of its log: %t", p.id, !failed)
	return completedEvent{e, failed}
}

// checkPartial fails if a replica serves readers, or counts as rebuilt, without its first records.
func (p *simProcess) checkPartial() {
	if p.disk.log != nil && p.disk.log.isPartial && p.role.serves() {
		p.w.checker.fail("broker %d serves readers from a partial log", p.id)
	}
}

// committedEnd is replay.CommittedEnd.
func (b *simBucket) committedEnd() (committed int64) {
	history := b.lastLeader().log
	b.counting(func(s *simSlice, _ int64) {
		end := min(s.committed, int64(len(history)))
		for end > 0 && s.log[end-1].epoch != history[end-1].epoch {
			end--
		}
		committed = max(committed, end)
	})
	return committed
}

// upload makes segments of what the leader has committed, unless Postgres knows of a later one.
func (p *simProcess) upload() {
	b, pg := &p.w.bucket, p.w.postgres
	if p.role.serves() && pg.settled() && pg.now().partition.LeaderEpoch == p.role.epoch &&
		p.role.hw > int64(len(b.segments)) {
		b.segments, b.changed = slices.Clone(p.disk.log.records[:p.role.hw]), true
		p.w.tell("broker %d uploads the records below offset %d", p.id, p.role.hw)
	}
}
