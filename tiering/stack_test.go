package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
	"varve/tiering/buckettest"
	"varve/tiering/file"
)

// A stack is a broker without its server: Postgres, a log on disk, a directory as bucket, and the
// tier at work on one topic of one partition.
type stack struct {
	driver
	t         *testing.T
	database  string
	store     *postgres.Store
	bucket    *frail
	tier      *tiering.Manager
	publisher *membership.Publisher
	replicas  *replica.Manager
	settings  atomic.Pointer[config.Broker]
	partition *replica.Partition
	reg       *prometheus.Registry
	refused   atomic.Bool  // the metadata database is
	ahead     atomic.Int64 // how far the tier's clock is ahead, as a time.Duration
	applied   atomic.Int64 // the version of the last image that the partitions have
	free      atomic.Int64 // bytes on the volume of the log directory
	full      atomic.Bool  // it takes no more segments
	undelete  atomic.Int64 // varve.undelete.ms, as a time.Duration
}

// startStack starts one with the topic's overrides set, of which varve.tier.compacted is the
// broker's; adjust changes the tier's configuration.
func startStack(t *testing.T, set map[string]string, adjust ...func(*tiering.Config)) *stack {
	t.Helper()
	return startStackOn(t, testpg.URL(t), set, adjust...)
}

// startStackOn is startStack with a database that the test has prepared.
func startStackOn(t *testing.T, database string, set map[string]string, adjust ...func(*tiering.Config)) *stack {
	t.Helper()
	s := &stack{t: t, database: database, reg: prometheus.NewRegistry()}
	s.free.Store(1 << 40)
	var err error
	if s.store, err = postgres.Open(t.Context(), postgres.Config{URL: s.database,
		Undelete: func() time.Duration { return time.Duration(s.undelete.Load()) }}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.store.Close)
	directory, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
	must(t, err)
	s.slow = hanging{Bucket: directory, reached: make(chan struct{}, 1)}
	s.hung = map[string]chan struct{}{}
	s.bucket = &frail{Bucket: &s.slow, Manifest: s.store}
	s.bucket.breakCall(-1, false)
	dir, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{NodeID: 1, Durability: commitlog.Async,
		FS: vfs.Hooked(func(op vfs.Op) error {
			if s.full.Load() && op.Kind == vfs.Create && strings.HasSuffix(op.Path, ".log") {
				return syscall.ENOSPC
			}
			return nil
		})})
	must(t, err)
	t.Cleanup(func() { _ = dir.Close() })

	tier := tiering.Config{Self: 1, Bucket: s.bucket, Manifest: s.bucket, Ledger: s.store, Registerer: s.reg,
		TaskInterval: 5 * time.Millisecond, RetentionInterval: 5 * time.Millisecond,
		DeleteGrace: time.Nanosecond, IntentGrace: time.Hour, Refused: s.refused.Load, MinFree: 1000,
		Undelete: func() time.Duration { return time.Duration(s.undelete.Load()) },
		Now:      func() (time.Time, bool) { return time.Now().Add(time.Duration(s.ahead.Load())), true },
		Space:    func(string) (int64, int64) { return 1 << 40, s.free.Load() }}
	for _, f := range adjust {
		f(&tier)
	}
	if tier.TailInterval == nil && tier.Bucket != nil {
		s.addTails(&tier)
	}
	s.tier = tiering.New(tier)
	own := map[string]string{"node.id": "1", "varve.bucket.url": "file:///bucket"}
	set = maps.Clone(set)
	if v, ok := set[tierCompacted]; ok {
		own[tierCompacted] = v
		delete(set, tierCompacted)
	}
	cfg, err := config.NewBroker(own)
	must(t, err)
	if _, ok := set[atNewestLevel]; ok {
		cfg = cfg.AtLevel(feature.Newest)
		delete(set, atNewestLevel)
	}
	s.settings.Store(cfg)
	s.replicas = replica.NewManager(replica.Config{Self: 1, Dirs: []*commitlog.Dir{dir},
		Broker: s.settings.Load, Store: s.store, Restorer: s.tier, OnLead: s.tier.Led})
	t.Cleanup(s.replicas.Close)
	s.tier.SetPartitions(s.replicas)
	s.join(dir)
	t.Cleanup(s.tier.AbortTail)
	t.Cleanup(s.running.Wait)
	s.create("events", set)
	return s
}

// create makes a topic and turns to its partition.
func (s *stack) create(topic string, set map[string]string) {
	s.t.Helper()
	made, err := s.store.CreateTopics(s.t.Context(), []metadata.NewTopic{{Name: topic,
		Assignment: [][]metadata.BrokerID{{1}}, Configs: set}}, false)
	must(s.t, errors.Join(err, made[0].Err))
	tp := metadata.TopicPartition{TopicID: made[0].ID}
	eventually(s.t, func() bool {
		s.partition, err = s.replicas.Partition(tp)
		return err == nil && s.partition.Leading()
	})
}

// endpointsAt returns those of a broker. Without any it would count as one of the first release.
func endpointsAt(port int32) []metadata.Endpoint {
	return []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "localhost", Port: port}}
}

// join makes the broker a member of its cluster, until the test ends.
func (s *stack) join(dir *commitlog.Dir) {
	s.t.Helper()
	s.publisher = membership.NewPublisher(s.store, nil, nil)
	s.publisher.OnImage(func(im *metadata.Image) {
		s.replicas.Apply(im)
		s.applied.Store(im.Version)
	})
	node := membership.NewNode(membership.NodeConfig{Registration: metadata.Registration{ID: 1, Incarnation: uuid.New(),
		Host: "localhost", Port: 9092, Endpoints: endpointsAt(9092)},
		Disks: []membership.Disk{dir}, Registry: s.store, LogDirs: s.store, Controllers: s.store,
		Publisher: s.publisher})
	s.background(s.publisher.Run)
	must(s.t, node.Join(s.t.Context()))
	s.background(node.Run)
}

// background runs f until the test ends.
func (s *stack) background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// produce appends a segment of ten records, of about size bytes, stamped now, and seals it.
func (s *stack) produce(size int) {
	s.t.Helper()
	s.append(size)
	s.seal()
}

// produceSegments produces n segments of about 1000 bytes.
func (s *stack) produceSegments(n int) {
	s.t.Helper()
	for range n {
		s.produce(1000)
	}
}

// append appends a batch of ten records, of about size bytes, stamped now.
func (s *stack) append(size int) {
	s.t.Helper()
	end := s.write(size)
	eventually(s.t, func() bool { return s.partition.Offsets().HighWatermark == end })
}

// write is append without waiting until the batch is committed. It returns the log's end.
func (s *stack) write(size int) (end int64) {
	s.t.Helper()
	b := record.NewBuilder()
	for i := range 10 {
		b.Add(time.Now().UnixMilli(), nil, bytes.Repeat([]byte{byte(i)}, size/10))
	}
	if _, err := s.partition.Append(b.Build(), -1, time.Now()); err != nil {
		s.t.Fatal(err)
	}
	return s.partition.Offsets().End
}

func (s *stack) seal() {
	s.t.Helper()
	must(s.t, s.partition.RollIfDue(time.Now().Add(time.Hour), time.Minute))
}

// set changes a setting of the topic "events", and waits until its partition has it.
func (s *stack) set(name, value string) {
	s.t.Helper()
	must(s.t, s.store.AlterConfigs(s.t.Context(), metadata.ConfigResource{Topic: "events", Broker: metadata.NoBroker},
		[]metadata.ConfigEdit{{Name: name, Value: &value}}, false))
	must(s.t, s.publisher.Refresh(s.t.Context()))
	version := s.publisher.Image().Version
	eventually(s.t, func() bool { return s.applied.Load() >= version })
}

// tierCompacted is the broker's setting for copies of compacted topics.
const tierCompacted = "varve.tier.compacted"

// atNewestLevel among the settings of a stack has compacted topics tiered. Otherwise the bucket gets a copy of them.
const atNewestLevel = "level"

// switchCopies changes varve.tier.compacted while the broker runs, and waits until it counts for
// the topic, which has to be compacted.
func (s *stack) switchCopies(on bool) {
	s.t.Helper()
	value := strconv.FormatBool(on)
	s.settings.Store(s.settings.Load().WithDynamic(map[string]string{tierCompacted: value}, nil))
	must(s.t, s.store.AlterConfigs(s.t.Context(), metadata.ConfigResource{Broker: metadata.NoBroker},
		[]metadata.ConfigEdit{{Name: tierCompacted, Value: &value}}, false))
	eventually(s.t, func() bool { return s.partition.Config().RemoteCopy == on })
}

// live lists the live segments as Postgres has them.
func (s *stack) live() []metadata.RemoteSegment {
	s.t.Helper()
	rows, err := s.store.LiveSegments(s.t.Context(), s.partition.Key(), 0, 1000)
	must(s.t, err)
	return rows
}

// objects lists the keys in the bucket.
func (s *stack) objects() []string {
	s.t.Helper()
	var keys []string
	if err := s.bucket.List(s.t.Context(), "", "", func(o tiering.ObjectInfo) bool {
		keys = append(keys, o.Key)
		return true
	}); err != nil {
		s.t.Fatal(err)
	}
	return keys
}

// metric returns the value of a counter or a gauge, of the series with a label if that is not
// empty. A series that is absent counts as 0, but the metric of an empty label has to exist.
func metric(t testing.TB, reg *prometheus.Registry, name, label string) float64 {
	t.Helper()
	families, err := reg.Gather()
	must(t, err)
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == name && (label == "" || m.Label[0].GetValue() == label) {
				return m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	if label == "" {
		t.Fatalf("no metric %s", name)
	}
	return 0
}

// errors is how many passes of a task failed.
func (s *stack) errors(task string) float64 {
	return metric(s.t, s.reg, "varve_tier_errors_total", task)
}

// counted is the value of a metric without labels.
func (s *stack) counted(name string) float64 { return metric(s.t, s.reg, name, "") }

// object reads the bytes of a live segment from the bucket.
func (s *stack) object(row metadata.RemoteSegment) []byte {
	s.t.Helper()
	data := s.get(tiering.LogKey(&row))
	if data == nil {
		s.t.Fatalf("the bucket lacks %s", tiering.LogKey(&row))
	}
	return buckettest.Content(data)
}

var errFrail = errors.New("the test broke it")

// frail is a bucket and a manifest whose calls are numbered: one of them fails, before or after it
// has done its work.
type frail struct {
	tiering.Bucket
	tiering.Manifest

	mu struct {
		sync.Mutex
		calls []string // the writing calls so far, and Stat
		fail  int      // index of the call that fails; -1: none
		after bool     // it fails after its work
	}
	killed func() // called by the call that fails; nil: nothing is
}

// breakCall lets the n-th call from now on fail.
func (f *frail) breakCall(n int, after bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.calls = nil
	f.mu.fail = n
	f.mu.after = after
}

func (f *frail) calls() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]string(nil), f.mu.calls...)
}

func (f *frail) do(call string, work func() error) error {
	f.mu.Lock()
	failing := len(f.mu.calls) == f.mu.fail
	after := f.mu.after
	f.mu.calls = append(f.mu.calls, call)
	f.mu.Unlock()
	if failing && !after {
		return errFrail
	}
	if err := work(); err != nil {
		return err
	}
	if failing {
		if f.killed != nil {
			f.killed()
		}
		return errFrail
	}
	return nil
}

func (f *frail) AddIntent(ctx context.Context, seg metadata.RemoteSegment) error {
	return f.do("intent", func() error { return f.Manifest.AddIntent(ctx, seg) })
}

func (f *frail) CommitSegment(ctx context.Context, seg metadata.RemoteSegment, tiered int64) error {
	return f.do("commit", func() error { return f.Manifest.CommitSegment(ctx, seg, tiered) })
}

func (f *frail) ReplaceSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, epoch int32,
	old []uuid.UUID, by []metadata.RemoteSegment, reason string) error {
	return f.do("replace", func() error { return f.Manifest.ReplaceSegments(ctx, tp, self, epoch, old, by, reason) })
}

func (f *frail) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	return f.do("put "+key[len(key)-3:], func() error { return f.Bucket.Put(ctx, key, body, o) })
}

func (f *frail) Stat(ctx context.Context, key string) (info tiering.ObjectInfo, err error) {
	err = f.do("stat "+key[len(key)-3:], func() error { info, err = f.Bucket.Stat(ctx, key); return err })
	return info, err
}

// truncating is a store that says it holds one byte less than it was sent.
type truncating struct{ tiering.Bucket }

func (b truncating) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	info, err := b.Bucket.Stat(ctx, key)
	info.Size--
	return info, err
}

// locked is a store that does not delete objects whose key contains part.
type locked struct {
	tiering.Bucket
	part string
}

func (b locked) Delete(ctx context.Context, keys []string) error {
	free := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return strings.Contains(key, b.part) })
	if err := b.Bucket.Delete(ctx, free); err != nil || len(free) == len(keys) {
		return err
	}
	return errFrail
}

// silent is a store that falls silent when it is asked for a segment.
type silent struct{ tiering.Bucket }

func (b silent) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if !strings.HasSuffix(key, ".log") {
		return b.Bucket.Get(ctx, key, offset, length)
	}
	return io.NopCloser(silence{ctx}), nil
}

// silence is a body of which nothing comes until its context ends.
type silence struct{ ctx context.Context }

func (s silence) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

// follow has the partition led by another broker, from which nothing comes.
func (s *stack) follow() {
	s.t.Helper()
	epoch, err := s.store.Register(s.t.Context(), metadata.Registration{ID: 2, Incarnation: uuid.New(),
		Endpoints: endpointsAt(9093), Host: "localhost", Port: 9093, Dirs: []metadata.DirID{uuid.New()}})
	if err == nil {
		_, err = s.store.Heartbeat(s.t.Context(), 2, epoch, int64(epoch), time.Hour)
	}
	must(s.t, err)
	testpg.Exec(s.t, s.database,
		`UPDATE partition SET leader = 2, leader_epoch = leader_epoch + 1, partition_epoch = partition_epoch + 1,
			replicas = '{1,2}', isr = '{1,2}', dirs = dirs || gen_random_uuid();
		WITH next AS (UPDATE meta_version SET v = v + 1 RETURNING v) SELECT pg_notify('varve_meta', v::text) FROM next`)
	eventually(s.t, func() bool { return !s.partition.Leading() })
}

// raiseEpochs has every partition begin a new leader epoch, as after a failover of Postgres, and
// waits until the stack's and all others that are led here are led in it: each changes on its own.
func (s *stack) raiseEpochs() {
	s.t.Helper()
	was := map[*replica.Partition]int32{s.partition: s.partition.LeaderEpoch()}
	s.replicas.Each(func(p *replica.Partition) { was[p] = p.LeaderEpoch() })

	testpg.Exec(s.t, s.database,
		`UPDATE partition SET leader_epoch = leader_epoch + 1000, partition_epoch = partition_epoch + 1000;
		WITH next AS (UPDATE meta_version SET v = v + 1 RETURNING v) SELECT pg_notify('varve_meta', v::text) FROM next`)
	for p, epoch := range was {
		eventually(s.t, func() bool { return p.LeaderEpoch() > epoch && p.Leading() })
	}
}
