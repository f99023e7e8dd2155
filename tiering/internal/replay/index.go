package replay

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/memory"
	"varve/internal/base/spill"
	"varve/internal/bucket/objstore"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tail"
)

// A Ranking orders the incarnations of a cluster: a later one has a higher rank. ok is false for one
// that was abandoned.
type Ranking func(incarnation uuid.UUID) (rank int, ok bool)

// Config says which tail objects count.
type Config struct {
	Bucket  objstore.Bucket
	Cluster uuid.UUID
	Rank    Ranking
	Wanted  func(metadata.TopicPartition) bool // nil: all partitions
	Memory  *memory.Pool                       // for slices on their way; nil: maxBuffered bytes
	Spill   *spill.Space                       // for the list of all slices; nil: it stays in memory
	// Progress is called every few seconds during a long step, one call at a time. It may be nil.
	Progress func(step string, done, total int)
	// Recovery gets the commit records of the objects, and decides which transactions Replay aborts.
	// nil: markers stay as they are.
	Recovery *commits.Recovery

	// These serve to continue a segment whose index is lost, as in manifest.EndReader. Each may be nil.
	Segments manifest.SegmentLister
	Restores manifest.RestoreLedger
	Suspect  func(segment uuid.UUID, problem error)
}

// An Index is what the directories of the tail objects say. Its methods must be called one at a time.
type Index struct {
	cfg Config
	// segments is where segments are read. A clone or a view has those of FillHoles outside cfg.Bucket.
	segments objstore.Bucket
	starts   map[metadata.TopicPartition]int64 // see Survey.ReadIndex; nil: all objects were read

	mu      sync.Mutex // for the workers of one call
	logs    map[metadata.TopicPartition]*shippedLog
	topics  map[metadata.TopicID]*Topic
	damaged map[string]bool // by key
	streams map[tail.Stream]*shippedStream
	objects []*object
	writers []*writer
	slices  *spill.Table // by the number of their log

	// These are set by ReadRecent.
	states map[metadata.TopicPartition]*tail.State
	firsts map[tail.Stream]int64 // the first sequences that were listed

	missesObject bool // a listed one was gone or damaged
}

// A Version orders states of the metadata across restores.
type Version struct {
	Rank     int
	Metadata int64
}

// After reports whether v is later than other.
func (v Version) After(other Version) bool {
	return cmp.Or(cmp.Compare(v.Rank, other.Rank), cmp.Compare(v.Metadata, other.Metadata)) > 0
}

// A Topic is the latest state of a topic that was shipped. One that has left the metadata has a hidden
// name, and no partitions unless an earlier object tells them.
type Topic struct {
	tail.Topic
	Version Version
	// VisibleName is the latest name that clients have seen; empty: only a hidden one was shipped.
	VisibleName string
	HasRecords  bool

	statedAt, visibleAt Version
	notStrictAt         Version // the latest at which the bucket could leave its ISRs
}

// A Leader is what one leader of a partition has shipped in one epoch.
type Leader struct {
	Rank          int // of its incarnation
	Epoch         int32
	LogStart, End int64                  // the highest offsets that it has stated
	Epochs        []commitlog.EpochEntry // the longest history that it has stated
}

// compareLeaders puts the later leader first.
func compareLeaders(a, b *writer) int {
	return cmp.Or(cmp.Compare(b.Rank, a.Rank), cmp.Compare(b.Epoch, a.Epoch))
}

// A shippedLog is what the objects have of one partition.
type shippedLog struct {
	number  uint32
	first   int64     // the lowest offset of its records
	leaders []*writer // the latest first
	slices  []*slice  // only during withSlices; none is empty

	// The latest versions at which a slice has stated that the bucket is in the ISR, and at which one has not.
	inSyncAt, notInSyncAt Version
}

// ReadIndex lists the tail objects and reads their directories. It fails if the store does not respond,
// but not for damage.
func ReadIndex(ctx context.Context, cfg Config) (*Index, error) {
	objects, err := listCurrent(ctx, cfg)
	if err != nil {
		return nil, err
	}
	x := newIndex(cfg)
	return x, x.loadAll(ctx, objects)
}

func newIndex(cfg Config) *Index {
	return &Index{cfg: cfg, segments: cfg.Bucket, logs: map[metadata.TopicPartition]*shippedLog{},
		topics: map[metadata.TopicID]*Topic{}, damaged: map[string]bool{}, streams: map[tail.Stream]*shippedStream{},
		slices: cfg.Spill.NewTable(rowBytes)}
}

// listCurrent returns the objects that count, by stream and sequence.
func listCurrent(ctx context.Context, cfg Config) ([]tail.Info, error) {
	var listed []tail.Info
	err := retry(ctx, func() (err error) {
		listed, err = tail.ListAndProbe(ctx, cfg.Bucket)
		return err
	})
	return current(cfg, listed), err
}

// current returns those of listed that count. An earlier revision may have erased keys.
func current(cfg Config, listed []tail.Info) (some []tail.Info) {
	for i, at := range listed {
		replaced := i+1 < len(listed) && listed[i+1].Stream == at.Stream && listed[i+1].Sequence == at.Sequence
		if _, ok := cfg.Rank(at.Incarnation); ok && !replaced {
			some = append(some, at)
		}
	}
	return some
}

func readDirectory(ctx context.Context, b objstore.Bucket, at tail.Info) (o *tail.Object, err error) {
	err = retry(ctx, func() error {
		o, err = tail.ReadDirectory(ctx, b, at)
		return err
	})
	return o, err
}

func (x *Index) loadAll(ctx context.Context, objects []tail.Info) error {
	return each(ctx, x.cfg, "reading the directories of tail objects", maxRequests, objects, x.load)
}

// load adds the directory of an object.
func (x *Index) load(ctx context.Context, at tail.Info) error {
	o, err := readDirectory(ctx, x.cfg.Bucket, at)
	if err != nil {
		x.mu.Lock()
		x.missesObject = true
		x.mu.Unlock()
	}

	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return x.loadRevision(ctx, at.Key)
	case isDamage(err):
		x.noteDamage(at.Key)
	case err != nil:
		return err
	case o.Cluster == x.cfg.Cluster:
		x.add(at, o)
		if x.cfg.Recovery.Wants(o.Written) {
			rank, _ := x.cfg.Rank(at.Incarnation)
			x.cfg.Recovery.Add(rank, o.Commits)
		}
	}
	return nil
}

// loadRevision adds the object that has replaced one since the listing, if there is any.
func (x *Index) loadRevision(ctx context.Context, gone tail.Key) error {
	latest := tail.Info{Key: gone}
	prefix := tail.Key{Stream: gone.Stream, Sequence: gone.Sequence}.String()
	err := retry(ctx, func() error {
		return x.cfg.Bucket.List(ctx, prefix, "", func(o objstore.ObjectInfo) bool {
			if key, ok := tail.ParseKey(o.Key); ok && key.Revision > latest.Revision {
				latest = tail.Info{Key: key, Size: o.Size}
			}
			return true
		})
	})
	if err != nil || latest.Key == gone {
		return err
	}
	return x.load(ctx, latest)
}

func (x *Index) noteDamage(key tail.Key) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.damaged[key.String()] = true
}

func (x *Index) add(at tail.Info, o *tail.Object) {
	rank, _ := x.cfg.Rank(at.Incarnation)
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range o.Topics {
		x.addTopic(t, Version{rank, o.MetadataVersion})
	}
	for _, id := range o.Gone {
		x.addTopic(tail.Topic{ID: id, Name: metadata.DeletedPrefix + id.String()}, Version{rank, o.MetadataVersion})
	}

	x.addStates(at, rank, o.Summary)
	x.addToStream(at, o)
	in := &object{at, uint32(len(x.objects))}
	x.objects = append(x.objects, in)
	for i := range o.Slices {
		s := &o.Slices[i]
		if x.cfg.Wanted != nil && !x.cfg.Wanted(s.Key()) {
			continue
		}
		l := x.logOf(s.Key())
		l.noteInSync(s.InSync, Version{rank, o.MetadataVersion})
		leader := x.addLeader(l, rank, s)
		if !slices.Contains(leader.streams, at.Stream) {
			leader.streams = append(leader.streams, at.Stream)
		}
		if s.Bytes > 0 {
			x.topics[s.TopicID].HasRecords = true
			l.first = min(l.first, s.BaseOffset)
			row := slice{object: in, leader: leader, base: s.BaseOffset, end: s.EndOffset,
				position: s.Position, bytes: s.Bytes, crc: s.CRC32C}
			row.addTo(x.slices, l.number)
		}
	}
}

// logOf returns the log of tp, which it adds unless it exists. REQUIRES: mu.
func (x *Index) logOf(tp metadata.TopicPartition) *shippedLog {
	if x.logs[tp] == nil {
		x.logs[tp] = &shippedLog{number: uint32(len(x.logs)), first: math.MaxInt64}
	}
	return x.logs[tp]
}

func (x *Index) addTopic(stated tail.Topic, v Version) {
	t := x.topics[stated.ID]
	if t == nil {
		t = &Topic{Topic: stated, Version: v, statedAt: v}
		x.topics[stated.ID] = t
	}
	name := t.Name
	if v.After(t.Version) {
		name, t.Version = stated.Name, v
	}
	if stated.Partitions > 0 && (t.Partitions == 0 || !t.statedAt.After(v)) {
		t.Topic, t.statedAt = stated, v
	}
	t.Name = name
	if !bucketpath.IsStrict(stated.Configs) && v.After(t.notStrictAt) {
		t.notStrictAt = v
	}
	visible := cmp.Or(stated.FormerName, stated.Name)
	if !metadata.IsHidden(visible) && (t.VisibleName == "" || v.After(t.visibleAt)) {
		t.VisibleName, t.visibleAt = visible, v
	}
}

// addLeader notes what s says of its writer, and returns that.
func (x *Index) addLeader(l *shippedLog, rank int, s *tail.Slice) *writer {
	leader := &writer{Leader: Leader{Rank: rank, Epoch: s.LeaderEpoch}, log: l, number: uint32(len(x.writers))}
	i, known := slices.BinarySearchFunc(l.leaders, leader, compareLeaders)
	if !known {
		l.leaders, x.writers = slices.Insert(l.leaders, i, leader), append(x.writers, leader)
	}
	leader = l.leaders[i]
	leader.LogStart, leader.End = max(leader.LogStart, s.LogStart), max(leader.End, s.EndOffset)
	leader.committed = max(leader.committed, s.Committed)
	if len(leader.Epochs) == 0 || len(s.Epochs) > 0 && s.Epochs[0].StartOffset < leader.Epochs[0].StartOffset {
		leader.Epochs = s.Epochs
	}
	return leader
}

// Topics returns all topics, the most recently stated one first. The caller must not change them.
func (x *Index) Topics() []*Topic {
	return slices.SortedFunc(maps.Values(x.topics), func(a, b *Topic) int {
		return cmp.Or(cmp.Compare(b.Version.Rank, a.Version.Rank), cmp.Compare(b.Version.Metadata, a.Version.Metadata),
			cmp.Compare(a.Name, b.Name))
	})
}

// LastLeader returns the latest leader of tp that has shipped anything, or nil.
func (x *Index) LastLeader(tp metadata.TopicPartition) *Leader {
	if l := x.logs[tp]; l != nil {
		return &l.leaders[0].Leader
	}
	return nil
}

// Damaged returns the keys of the objects that were found damaged or archived so far.
func (x *Index) Damaged() []string { return slices.Sorted(maps.Keys(x.damaged)) }
