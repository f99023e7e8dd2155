package tiering

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/base/reserve"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// TestHistoriesOfCompactionInTheBucket is TestHistoriesOfACompactedLog at feature level 5. Every other history begins
// below it. Besides the replicas, it checks consumers that pause and change replicas, and mixtures of all the objects
// that the bucket has.
func TestHistoriesOfCompactionInTheBucket(t *testing.T) {
	t.Parallel()
	dirs := openDirs(t)
	var seen coverage
	seed := *copiesSeed
	for began := time.Now(); seed < *copiesSeed+histories(80) || time.Since(began) < *copiesTime; seed++ {
		w := newWorld(t, dirs)
		w.note("-copies.seed", seed)
		rnd := rand.New(rand.NewPCG(seed, 5))
		if seed%2 == 0 {
			w.play(rnd, w.actions(rnd), w.plots(rnd))
		}

		x := w.raiseLevel(rnd, &seen)
		w.play(rnd, append(w.actions(rnd), x.actions()...), x.plots())
		x.settle()
		w.end()
	}

	t.Logf("%d histories: %+v", seed-*copiesSeed, seen)
	if seen.passes == 0 || seen.mixtures == 0 || seen.consumers == 0 {
		t.Errorf("the histories have checked too little: %+v", seen)
	}
}

// coverage counts what the histories have checked.
type coverage struct{ passes, mixtures, consumers int }

// A tieredWorld is what a world has besides at feature level 5.
type tieredWorld struct {
	*world
	rnd          *rand.Rand
	seen         *coverage
	segmentBytes int64
	consumers    []*consumer
	endAtUpgrade int64 // of the bucket; the segments of that time do not say how far compaction has looked
}

// raiseLevel has the leader hear of the new level at once, and the others perhaps later.
func (w *world) raiseLevel(rnd *rand.Rand, seen *coverage) *tieredWorld {
	w.note("feature level 5")
	x := &tieredWorld{world: w, rnd: rnd, seen: seen, segmentBytes: []int64{100, 600, 1 << 20}[rnd.IntN(3)]}
	x.endAtUpgrade = manifest.TieredEnd(w.cloud.live())
	w.tiered = x
	w.cloud.clock = func() time.Time { return w.now }
	w.cloud.mixOnlyLive()
	for _, b := range w.brokers {
		b.upgrade()
		if rnd.IntN(3) == 0 {
			b.stale = w.config
		}
	}
	w.setPolicy(true)
	return x
}

func (x *tieredWorld) policy(compact bool) *config.Topic {
	c := policy(compact)
	c.RemoteCopy, c.RemoteStorage = false, true
	c.SegmentBytes, c.IndexIntervalBytes = x.segmentBytes, 4096
	c.DeleteRetentionMs, c.MaxCompactionLagMs = time.Hour.Milliseconds(), 1<<63-1
	return c
}

// upgrade gives the broker's tier the new level, and so little memory that keys and flags go to the disk.
func (b *broker) upgrade() {
	b.tier.state.Config.Image = func() *metadata.Image { return &metadata.Image{} }
	b.tier.compactor.Tune = func(memory, _, blockEntries *int64) {
		if b.id > 0 {
			*memory, *blockEntries = 96, 1
		}
	}
}

// learn applies the newest image.
func (b *broker) learn() {
	b.stale = nil
	b.log.SetRemoteCompacted(b.cloud.compactedOffset)
}

// pass has the leader compact in the bucket. After so many requests Postgres and the bucket answer no more.
func (x *tieredWorld) pass(requests int) {
	if !x.config.CompactsInBucket() {
		return
	}
	before := x.cloud.state.Budget
	x.cloud.left = requests
	_, err := x.leader.tier.compactor.Compact(x.t.Context(), x.leader)
	x.cloud.left = unlimited
	x.leader.learn()

	x.note("a pass:", err, "live:", x.cloud.describe(), "compacted:", x.cloud.compactedOffset, "horizon:",
		x.cloud.state.Horizon.Offset)
	if err == nil && x.cloud.state.Budget != before {
		x.seen.passes++
	}
	if !errors.Is(err, errAway) && !(x.leader.full && err != nil) && !errors.Is(err, reserve.ErrNoSpace) {
		x.must(err)
	}
}

// compactAll uploads and compacts all that is stable.
func (x *tieredWorld) compactAll() {
	x.leader.roll()
	x.upload(unlimited)
	x.pass(unlimited)
}

// sweepSome deletes the objects of some segments that are not live.
func (x *tieredWorld) sweepSome() {
	x.note("a part of a sweep")
	for _, row := range x.cloud.uploaded {
		if x.cloud.rows[row.ID].State != metadata.SegmentLive && x.rnd.IntN(2) == 0 {
			delete(x.cloud.objects, LogKey(&row))
			delete(x.cloud.objects, IdxKey(&row))
		}
	}
}

func (x *tieredWorld) sweepAll() {
	x.note("a sweep")
	x.cloud.sweep(metadata.SegmentDoomed)
	x.cloud.sweep(metadata.SegmentIntent)
}

// switchUploads has the replicas compact their own logs while uploads are off.
func (x *tieredWorld) switchUploads(on bool) {
	x.note("uploads:", on)
	next := *x.config
	next.RemoteCopyDisabled = !on
	x.config = &next
	x.leader.learn()
}

// cutAt forgets what has offsets from end on, which an unclean leader gives out again.
func (x *tieredWorld) cutAt(end int64) {
	x.consumers = nil
	for id, row := range x.cloud.rows {
		x.cloud.unmixable[id] = x.cloud.unmixable[id] || row.EndOffset > end
	}
}

func (x *tieredWorld) actions() []action {
	anyone := func() *broker { return x.brokers[x.rnd.IntN(len(x.brokers))] }
	return []action{
		{6, func() { x.pass(unlimited) }},
		{6, func() { x.pass(x.rnd.IntN(25)) }},
		{6, x.compactAll},
		{4, func() { b := anyone(); b.note(b, "learns"); b.learn() }},
		{3, x.sweepSome},
		{3, x.sweepAll},
		{1, func() { x.switchUploads(x.rnd.IntN(2) == 0) }},
		{3, x.startConsumer},
		{8, x.fetchSome},
	}
}

// plots mostly end with the removal of a tombstone or a marker, which takes several passes.
func (x *tieredWorld) plots() []func() plot {
	expire := func() plot {
		return plot{x.compactAll, sometimes(x.rnd, x.sweepAll), x.wait, x.putPlainRecord,
			func() { x.leader.roll(); x.upload(unlimited); x.pass(x.rnd.IntN(60)) }, x.startConsumer, x.fetchSome}
	}
	start := plot{func() { x.setPolicy(true) }}
	deleteKey := func() plot {
		key := x.newKey()
		return slices.Concat(start, plot{func() { x.put(0, "old", key) }, x.rollLeader, x.uploadAll,
			sometimes(x.rnd, func() { x.retain(0) }), x.putPlainRecord, x.rollLeader,
			func() { x.put(0, "", key) }}, expire(), expire())
	}
	deleteInTransaction := func() plot {
		key := x.newKey()
		return slices.Concat(start, plot{func() { x.put(0, "old", key) }, x.rollLeader,
			func() { x.put(x.producers, "", key) }, x.rollLeader, x.putPlainRecord,
			func() { x.endTxn(x.producers, x.rnd.IntN(3) > 0) }, x.uploadAll, func() { x.pass(unlimited) }, x.sweepAll,
			x.wait}, expire(), expire())
	}
	abort := func() plot {
		key := x.newKey()
		return slices.Concat(start, plot{func() { x.put(x.producers, "aborted", key) }, sometimes(x.rnd, x.rollLeader),
			func() { x.endTxn(x.producers, false) }, func() { x.put(x.producers, "committed", x.newKey()) },
			func() { x.endTxn(x.producers, true) }}, expire(), expire(), expire(), expire())
	}
	return append(x.world.plots(x.rnd)[:3:3], deleteKey, deleteKey, deleteKey, deleteInTransaction, deleteInTransaction,
		abort, abort)
}

// settle checks that the bucket ends up with the last value of each key alone, once nothing goes wrong any more.
func (x *tieredWorld) settle() {
	x.setPolicy(true)
	x.leader.full = false
	x.world.settle()
	for range 5 {
		x.put(0, "the end", "last")
		x.compactAll()
		x.check()
		x.sweepAll()
		x.wait()
	}

	var r reading
	live := x.cloud.live()
	x.readBucket(&r, live, manifest.TieredEnd(live))
	records, markers := 0, 0
	open := map[int64]bool{}
	for _, b := range r.batches {
		if b.Control() && !open[b.ProducerID()] {
			markers += int(b.Count())
		} else if !b.Control() && b.LastOffset() >= x.logStart {
			records += int(b.Count())
		}
		open[b.ProducerID()] = !b.Control()
	}
	if want := len(x.stateOf(x.history)); records != want {
		x.fail("%d records are left for %d keys", records, want)
	}

	// A segment keeps its last batch.
	if markers > len(live) {
		x.fail("%d markers without batches are left in %d segments", markers, len(live))
	}
}

// checkMixtures reads the live segments, and random sequences of the objects that exist, as a restore, a repair or a
// fork may choose them. Some begin with records that retention has removed.
func (x *tieredWorld) checkMixtures() {
	x.t.Helper()
	x.checkRows("the bucket", x.cloud.live(), x.logStart)

	var objects []metadata.RemoteSegment
	for _, intent := range x.cloud.uploaded {
		if row, ok := x.mixable(intent); ok {
			objects = append(objects, row)
		}
	}
	for i := range 4 {
		start := x.logStart * int64(i%2)
		if rows := x.mix(objects, start); len(rows) > 0 {
			x.seen.mixtures++
			x.checkRows(fmt.Sprint("the mixture ", describeRows(rows)), rows, start)
		}
	}
}

// mixable returns the row of an object as its bundle has it.
func (x *tieredWorld) mixable(intent metadata.RemoteSegment) (row metadata.RemoteSegment, ok bool) {
	if !x.cloud.exists(&intent) || x.cloud.unmixable[intent.ID] {
		return row, false
	}
	intent.IdxBytes = int64(len(x.cloud.objects[IdxKey(&intent)]))
	b, err := Describe(x.t.Context(), x.cloud, intent)
	x.must(err)
	b.Segment.Reason = intent.Reason

	// The segments of a copy count only together.
	return b.Segment, b.Copy == nil || x.cloud.rows[intent.ID].State != metadata.SegmentIntent
}

// mix returns objects without a gap from offset start on that reach as far as each needs, or none.
func (x *tieredWorld) mix(objects []metadata.RemoteSegment, start int64) (rows []metadata.RemoteSegment) {
	for next, needed := start, int64(0); ; {
		fitting := slices.DeleteFunc(slices.Clone(objects), func(r metadata.RemoteSegment) bool {
			return r.BaseOffset != next && (len(rows) > 0 || r.BaseOffset > next || r.EndOffset <= next)
		})
		if next >= needed && (len(fitting) == 0 || len(rows) > 0 && x.rnd.IntN(8) == 0) {
			return rows
		}
		if len(fitting) == 0 {
			return nil
		}

		row := fitting[x.rnd.IntN(len(fitting))]
		rows = append(rows, row)
		next = row.EndOffset
		needed = max(needed, row.CompactedTo)
		if row.CompactedTo == 0 && !x.isWhole(&row) {
			needed = max(needed, x.endAtUpgrade)
		}
	}
}

// isWhole reports whether a segment has a record for each offset.
func (x *tieredWorld) isWhole(row *metadata.RemoteSegment) bool {
	var r reading
	start := x.logStart
	x.logStart = row.BaseOffset
	x.readBucket(&r, []metadata.RemoteSegment{*row}, row.EndOffset)
	x.logStart = start

	records := int64(0)
	for _, b := range r.batches {
		records += int64(b.Count())
	}
	return records == row.EndOffset-row.BaseOffset
}

// checkRows compares rows with the history, as a log that begins at offset start.
func (x *tieredWorld) checkRows(name string, rows []metadata.RemoteSegment, start int64) {
	x.t.Helper()
	defer func(was int64) { x.logStart = was }(x.logStart)
	x.logStart = start

	var r reading
	end := manifest.TieredEnd(rows)
	x.readBucket(&r, rows, end)
	x.compare(name, r, x.history[:end])

	// Without its marker, a transaction would stay open in a log that is made of these rows.
	for _, b := range r.batches {
		marker := markerOf(x.history[:end], b.BaseOffset())
		isMarker := func(m record.Batch) bool { return m.BaseOffset() == marker }
		if x.hasTxnRecords(b) && marker >= 0 && !slices.ContainsFunc(r.batches, isMarker) {
			x.fail("%s has the record at offset %d without its marker", name, b.BaseOffset())
		}
	}
}

func describeRows(rows []metadata.RemoteSegment) (s string) {
	for _, row := range rows {
		s += fmt.Sprintf("[%d,%d)->%d ", row.BaseOffset, row.EndOffset, row.CompactedTo)
	}
	return s
}
