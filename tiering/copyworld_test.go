package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/retention"
)

// A world is one partition on three brokers, each with a real log and a real Manager. The test
// takes one step at a time: it replicates, elects and restores as the other rooms do.
type world struct {
	t       *testing.T
	cloud   *cloud
	key     metadata.TopicPartition
	brokers [3]*broker
	leader  *broker
	epoch   int32
	config  *config.Topic
	now     time.Time // of compaction

	logStart  int64
	history   []write         // all that the leaders have written, by offset
	ended     [][]write       // the history when each earlier leader epoch ended
	open      map[int64]bool  // producers with an open transaction
	sequences map[int64]int32 // the next ones
	producers int64           // the lowest id that is in use
	steps     []string        // so far, for people
	checked   string          // what the bucket had when it was last read

	tiered *tieredWorld // nil below feature level 5
}

// A write is a record, or a marker. Each has a batch of its own, or shares one with the next.
type write struct {
	key, value string // no value: a tombstone; no key: a marker
	producer   int64  // of a transaction; 0: none
	commit     bool
}

// A broker has one replica.
type broker struct {
	*world
	id   int
	dir  *commitlog.Dir
	log  *commitlog.Log
	tier *Manager
	full bool // its disk has no room for what only the bucket has

	stale *config.Topic // its settings while it has not heard of the new ones; nil: it has

	logChecked string // what the log and the bucket had when the log was last read
}

func (b *broker) Key() metadata.TopicPartition { return b.key }

func (b *broker) Topic() string { return "state" }

func (b *broker) Config() *config.Topic { return cmp.Or(b.stale, b.config) }

func (b *broker) Log() *commitlog.Log { return b.log }

func (b *broker) Leading() bool { return b == b.leader }

func (b *broker) LeaderEpoch() int32 { return b.epoch }

func (b *broker) LacksFrom(int64) {}

func (b *broker) FirstElsewhere(context.Context) (int64, error) { return 0, errors.New("a gap") }

func (b *broker) String() string { return fmt.Sprint("broker ", b.id) }

func (b *broker) Offsets() replica.Offsets {
	l := b.log
	return replica.Offsets{LogStart: l.LogStart(), LocalStart: l.LocalStart(), HighWatermark: l.End(), End: l.End(),
		LastStable: max(l.LastStable(l.End()), l.LogStart())}
}

func (b *broker) RollIfDue(time.Time, time.Duration) error { return b.log.Roll() }

// openDirs opens a log directory for each broker, in memory if the machine can.
func openDirs(t *testing.T) (dirs [3]*commitlog.Dir) {
	t.Helper()
	for i := range dirs {
		path, err := os.MkdirTemp("/dev/shm", "varve-test")
		if err != nil {
			path = t.TempDir()
		}
		d, err := commitlog.OpenDir(path, commitlog.DirOptions{NodeID: int32(i), Durability: commitlog.Async,
			TailBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = d.Close()
			_ = os.RemoveAll(path)
		})
		dirs[i] = d
	}
	return dirs
}

// newWorld begins with a compacted topic that broker 0 leads.
func newWorld(t *testing.T, dirs [3]*commitlog.Dir) *world {
	t.Helper()
	w := &world{t: t, cloud: newCloud(), key: metadata.TopicPartition{TopicID: uuid.New()}, now: time.Now(),
		open: map[int64]bool{}, sequences: map[int64]int32{}, producers: 1}
	w.config = policy(true)
	for i, dir := range dirs {
		w.brokers[i] = &broker{world: w, id: i, dir: dir}
		w.brokers[i].begin()
	}
	w.elect(w.brokers[0])
	return w
}

func policy(compact bool) *config.Topic {
	return &config.Topic{CleanupCompact: compact, RemoteCopy: compact, CleanupDelete: !compact,
		RemoteStorage: !compact, RetentionMs: -1, RetentionBytes: -1, LocalRetentionMs: -1, LocalRetentionBytes: -1}
}

// begin gives the broker an empty log, and a Manager that knows nothing.
func (b *broker) begin() {
	cfg := commitlog.DefaultConfig()
	cfg.SegmentBytes = 400
	cfg.FileDeleteDelay = 0
	cfg.Compaction = commitlog.Compaction{DeleteRetention: time.Hour, UploadTime: time.Minute, UploadBytes: 1 << 20}

	var err error
	b.log, err = b.dir.OpenLog(uuid.NewString()+"-0", b.key.TopicID, cfg, nil)
	b.must(err)
	b.tier = New(Config{Self: metadata.BrokerID(b.id), Bucket: b.cloud, Manifest: b.cloud, Ledger: b.cloud,
		Space: func(string) (total, usable int64) {
			if b.full {
				return 1 << 30, 0
			}
			return 1 << 30, 1 << 30
		}})
	b.tier.trimmer.LastCopies.Store(&map[metadata.TopicPartition]int64{}) // nothing is damaged
	if b.tiered != nil {
		b.upgrade()
		b.learn()
	}
}

// end removes the logs.
func (w *world) end() {
	for _, b := range w.brokers {
		w.must(b.dir.Remove(b.log))
	}
}

func (w *world) note(step ...any) { w.steps = append(w.steps, fmt.Sprintln(step...)) }

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\nafter these steps:\n%s\nthe history: %+v", fmt.Sprintf(format, args...), w.steps, w.history)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

// put has the leader append a batch of keys with one value. producer 0 has no transaction.
func (w *world) put(producer int64, value string, keys ...string) {
	w.note("offset", len(w.history), "has", keys, "=", value, "of producer", producer)
	b := record.NewBuilder()
	if producer != 0 {
		b.ProducerID = producer
		b.ProducerEpoch = 0
		b.BaseSequence = w.sequences[producer]
		b.Transactional = true
		w.sequences[producer] += int32(len(keys))
		w.open[producer] = true
	}

	for _, key := range keys {
		var v []byte
		if value != "" {
			v = []byte(value)
		}
		b.Add(time.Now().UnixMilli(), []byte(key), v)
		w.history = append(w.history, write{key: key, value: value, producer: producer})
	}
	w.append(b.Build())
}

// endTxn has the leader append a marker, if the producer has a transaction.
func (w *world) endTxn(producer int64, commit bool) {
	if !w.open[producer] {
		return
	}
	w.note("offset", len(w.history), "ends the transaction of", producer, "commit:", commit)
	delete(w.open, producer)
	w.history = append(w.history, write{producer: producer, commit: commit})
	w.append(record.NewMarker(producer, 0, record.Marker{Commit: commit}, time.Now().UnixMilli()))
}

// append goes past the checks of sequences, which a log that was compacted elsewhere may not know.
func (w *world) append(b record.Batch) {
	b.SetBaseOffset(w.leader.log.End())
	b.SetLeaderEpoch(w.epoch)
	w.must(w.leader.log.AppendReplicated(b, w.epoch))
}

func (b *broker) roll() {
	b.note(b, "rolls at", b.log.End())
	b.must(b.log.Roll())
}

// compact compacts what is sealed and stable, if the topic is compacted.
func (b *broker) compact() {
	if c := b.Config(); !c.CleanupCompact || c.CompactsInBucket() {
		return
	}

	done, err := b.log.Clean(b.dirty(), commitlog.CleanOptions{Now: b.now, MapBytes: 1 << 12})
	b.must(err)
	b.note(b, "compacts from", done.From, "to", done.To)
}

// dirty returns what may be compacted, when the log's own goroutines have made sealed segments
// durable and written their indexes.
func (b *broker) dirty() commitlog.Dirty {
	stable := b.Offsets().LastStable
	want := int64(0)
	for _, s := range b.log.Segments() {
		if s.Sealed && s.EndOffset <= stable {
			want = s.EndOffset
			sealed, err := b.log.OpenSealed(s.BaseOffset, s.BaseOffset)
			b.must(err)
			sealed.Release()
		}
	}
	for b.log.Dirty(stable, b.now).To < want {
		runtime.Gosched()
	}
	return b.log.Dirty(stable, b.now)
}

// wait lets delete.retention.ms pass. Followers catch up first: one that is away for so long may
// miss tombstones, as in Kafka.
func (w *world) wait() {
	for _, b := range w.brokers {
		b.fetch(w.leader.log.End())
	}
	if w.tiered != nil {
		w.tiered.catchUp()
	}
	w.note("two hours pass")
	w.now = w.now.Add(2 * time.Hour)
}

// fetch copies from the leader until the log reaches offset upTo, as replica's fetchers do.
func (b *broker) fetch(upTo int64) {
	from := b.leader.log
	if b.log.End() < from.LocalStart() {
		at := from.FirstValid()
		var epochs []commitlog.EpochEntry
		var producers []byte
		if from.LocalStart() > from.LogStart() {
			var err error
			at, epochs, producers, err = b.tier.StateAt(b.t.Context(), b.key, at)
			b.must(err)
		}
		b.note(b, "begins anew at", at)
		b.must(b.log.Reset(at, epochs, producers))
	}

	for _, batch := range b.leader.batches(b.log.End(), upTo) {
		b.must(b.log.AppendReplicated(batch, b.epoch))
	}
	b.note(b, "has fetched up to", b.log.End())
	b.must(b.log.SetLogStart(min(b.logStart, b.log.End())))
}

// batches returns those from offset from on that a reader needs to reach offset upTo.
func (b *broker) batches(from, upTo int64) (all []record.Batch) {
	for from < upTo {
		data := b.read(from)
		if len(data) == 0 {
			b.fail("%v has nothing from offset %d on", b, from)
		}
		for len(data) > 0 && from < upTo {
			batch, rest, err := record.Split(data)
			b.must(err)
			all = append(all, batch)
			from = batch.LastOffset() + 1
			data = rest
		}
	}
	return all
}

// read returns the bytes of one segment from offset on.
func (b *broker) read(offset int64) (data []byte) {
	s, err := b.log.Read(max(offset, b.log.LocalStart()), b.log.End(), 1<<20, true)
	b.must(err)
	defer s.Release()

	for _, piece := range s.Pieces {
		data = append(data, piece.Mem...)
		if piece.File != nil {
			data = append(data, make([]byte, piece.Len)...)
			_, err := piece.File.ReadAt(data[len(data)-piece.Len:], piece.Pos)
			b.must(err)
		}
	}
	return data
}

// elect makes b the leader, when it has caught up.
func (w *world) elect(b *broker) {
	if w.leader != nil {
		b.fetch(w.leader.log.End())
	}
	b.learn()
	if len(w.ended) == int(w.epoch) {
		w.ended = append(w.ended, w.history)
	}
	w.epoch++
	w.leader = b
	w.note(b, "leads in epoch", w.epoch)
	w.must(b.log.BecomeLeader(w.epoch))
	b.tier.Led(w.key)
}

// upload is a pass of the leader. After so many requests Postgres and the bucket answer no more.
func (w *world) upload(requests int) {
	w.cloud.left = requests
	err := w.leader.tier.uploader.UploadSealed(w.t.Context(), w.leader)
	w.cloud.left = unlimited
	w.note("an upload:", err, "live:", w.cloud.describe())
	w.leader.learn()
	if !errors.Is(err, errAway) {
		w.must(err)
	}
}

// recall is a pass of recall, which has so many requests.
func (b *broker) recall(requests int) {
	b.cloud.left = requests
	err := b.tier.uploader.Rehydrate(b.t.Context(), b)
	b.cloud.left = unlimited
	b.note(b, "recalls:", err, "and begins at", b.log.LocalStart())
	if !errors.Is(err, errAway) {
		b.must(err)
	}
}

// trim applies local.retention.bytes.
func (b *broker) trim(keep int64) {
	rows, err := b.tier.state.Catalog.Load(b.t.Context(), b.key)
	b.must(err)
	_, err = b.tier.state.UpdateCoverage(b.t.Context(), b, b.epoch, rows)
	b.must(err)

	h := b.tier.trimmer.LocalHoldings(b)
	cfg := *h.Config
	cfg.LocalRetentionBytes = keep
	h.Config = &cfg
	_, _, err = b.log.DeleteBefore(max(h.LogStart, h.TrimTo(b.tier.trimmer.Covered(b))))
	b.must(err)
	b.note(b, "trims, and begins at", b.log.LocalStart())
}

// retain applies retention.bytes. Followers catch up first.
func (w *world) retain(keep int64) {
	h := w.leader.tier.trimmer.LocalHoldings(w.leader)
	cfg := *h.Config
	cfg.CleanupDelete = true
	cfg.RetentionBytes = keep
	h.Config = &cfg
	h.Stable = w.leader.Offsets().LastStable
	h.Remote = w.cloud.live()

	v := retention.Decide(h)
	for _, s := range v.Doom {
		w.cloud.setState(metadata.SegmentDoomed, s.Id)
	}
	w.leader.tier.Led(w.key)
	for _, b := range w.brokers {
		b.fetch(w.leader.log.End())
	}

	if w.tiered != nil && v.LogStart > w.logStart {
		w.tiered.consumers = nil
	}
	w.logStart = v.LogStart
	w.cloud.logStart = v.LogStart
	w.note("retention: the log starts at", v.LogStart)
	for _, b := range w.brokers {
		w.must(b.log.SetLogStart(v.LogStart))
		_, _, err := b.log.DeleteBefore(v.LogStart)
		w.must(err)
	}
}

func (w *world) setPolicy(compact bool) {
	w.note("compacted:", compact)
	w.config = policy(compact)
	if w.tiered != nil {
		w.config = w.tiered.policy(compact)
	}
	w.leader.learn()
}

// loseDisk empties the disk of a broker.
func (b *broker) loseDisk() {
	b.note(b, "loses its disk")
	b.must(b.dir.Remove(b.log))
	b.begin()
}

// rebuild loses all disks. b is elected uncleanly, and begins where the bucket ends.
func (w *world) rebuild(b *broker) {
	for _, b := range w.brokers {
		b.loseDisk()
	}
	end, epochs, producers, err := b.tier.Restored(w.t.Context(), w.key)
	w.must(err)
	end = max(end, w.logStart)
	w.must(b.log.Reset(end, epochs, producers))
	w.must(b.log.SetLogStart(w.logStart))
	w.note("the log goes on at", end)

	if w.tiered != nil {
		w.tiered.cutAt(end)
	}
	history := w.historyOf(w.cloud.live())
	w.ended = append(w.ended, w.history)
	w.history = make([]write, end) // nobody reads what is below the log start
	copy(w.history, history)
	w.leader = nil
	w.elect(b)

	// Open transactions are aborted, and their producers get other ids.
	clear(w.open)
	for _, x := range w.history {
		if x.producer != 0 {
			w.open[x.producer] = x.key != ""
		}
	}
	for _, producer := range slices.Sorted(maps.Keys(w.open)) {
		w.endTxn(producer, false)
	}
	w.producers += 2
}

// restore loses Postgres and all disks.
func (w *world) restore(b *broker) {
	if w.tiered != nil { // the mixtures stand for restores, which package backup makes by lineage
		w.rebuild(b)
		return
	}
	w.cloud.rows = w.restored()
	w.note("restored:", w.cloud.describe())
	w.cloud.checkpoint()
	w.rebuild(b)
}

// restored returns the rows that a restore would make of the last checkpoint and the bucket.
func (w *world) restored() map[uuid.UUID]metadata.RemoteSegment {
	c := w.cloud
	f := Found{Live: liveOf(c.saved), Lost: func(id uuid.UUID) bool {
		row := c.saved[id]
		return c.objects[LogKey(&row)] == nil
	}}
	for _, row := range c.uploaded {
		known, is := c.saved[row.ID]
		if c.objects[IdxKey(&row)] != nil && (!is || known.State == metadata.SegmentIntent) {
			row.IdxBytes = int64(len(c.objects[IdxKey(&row)]))
			b, err := Describe(w.t.Context(), c, row)
			w.must(err)
			b.Segment.Reason = row.Reason
			f.Uploads = append(f.Uploads, b)
		}
	}

	// Whatever is not taken is given up.
	rows := map[uuid.UUID]metadata.RemoteSegment{}
	for _, row := range c.uploaded {
		row.State = metadata.SegmentDoomed
		rows[row.ID] = row
	}
	if chains := CopyChains(f); len(chains) > 0 {
		for _, row := range chains[0].Segments() {
			if row.EndOffset > w.logStart {
				row.State = metadata.SegmentLive
				rows[row.ID] = row
			}
		}
	}
	return rows
}

// historyOf returns the history that the leader knew who has uploaded the last of rows. After an
// unclean election, an upload that was given up before may be the newest one in the bucket.
func (w *world) historyOf(rows []metadata.RemoteSegment) []write {
	if n := len(rows); n > 0 && rows[n-1].LeaderEpoch < w.epoch {
		return w.ended[rows[n-1].LeaderEpoch]
	}
	return w.history
}
