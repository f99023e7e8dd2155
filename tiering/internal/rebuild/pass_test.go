package rebuild_test

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering/file"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/rebuild"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

// The partitions of a takeover. The dead broker has shipped a record of quiet, and then one of busy in each object.
const (
	quiet, busy, empty = 0, 1, 2
	busyRecords        = 64
)

var topicID = uuid.UUID{1}

func partition(number int32) metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: topicID, Partition: number}
}

// A takeover is the bucket and the database of a broker that was elected for all partitions.
type takeover struct {
	*rebuild.Restorer
	bucket objstore.Bucket
	t      *testing.T
	image  atomic.Pointer[metadata.Image]

	onGet    func(key string) error
	onCommit func(partition int32) error
	tailGets atomic.Int32
	isFenced atomic.Bool

	mu       sync.Mutex
	live     map[metadata.TopicPartition][]metadata.RemoteSegment
	finals   map[metadata.TopicPartition]int64
	uploaded int64 // where segments end that retention has removed
}

type takeoverStore struct {
	tier.Store
	k *takeover
}

func newTakeover(t *testing.T) *takeover {
	t.Parallel()
	b, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
	k := &takeover{bucket: b, t: t, live: map[metadata.TopicPartition][]metadata.RemoteSegment{},
		finals: map[metadata.TopicPartition]int64{},
		onGet:  func(string) error { return nil }, onCommit: func(int32) error { return nil }}
	k.must(err)
	k.elect(func(*metadata.Partition) {})

	k.ship(0, tail.Object{Slices: []tail.Slice{sliceAt(quiet, 0)}})
	for offset := range int64(busyRecords) {
		k.ship(1+offset, tail.Object{Slices: []tail.Slice{sliceAt(busy, offset)}})
	}
	k.ship(1+busyRecords, tail.Object{Summary: &tail.Summary{Partitions: []tail.Location{
		{TopicID: topicID, Partition: quiet, Ranges: [][2]int64{{0, 0}}, End: 1},
		{TopicID: topicID, Partition: busy, Last: busyRecords, Ranges: [][2]int64{{1, busyRecords}}, End: busyRecords},
	}}})

	s := tier.NewState(tier.Config{Self: 2, Bucket: watchedBucket{b, k}, Manifest: fakeManifest{k: k},
		Image: k.image.Load, Dirs: []string{t.TempDir()},
		Undelete: func() time.Duration { return time.Hour },
		Incarnations: func(context.Context) (func(uuid.UUID) (int, bool), error) {
			return func(uuid.UUID) (int, bool) { return 0, true }, nil
		}})
	s.Store = takeoverStore{s.Store, k}
	k.Restorer = rebuild.NewRestorer(s,
		func(context.Context, metadata.TopicPartition, []metadata.RemoteSegment, []commitlog.EpochEntry) error {
			return nil
		})
	return k
}

func (k *takeover) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// elect makes the next image, in which change has had each partition.
func (k *takeover) elect(change func(*metadata.Partition)) {
	topic := &metadata.Topic{ID: topicID, Name: "t"}
	for number := range int32(3) {
		p := &metadata.Partition{TopicPartition: partition(number), Leader: 2, LeaderEpoch: 1,
			Recovery: metadata.Recovering, BucketInSync: true}
		change(p)
		topic.Partitions = append(topic.Partitions, p)
	}
	k.image.Store(&metadata.Image{Version: 7, Topics: map[metadata.TopicID]*metadata.Topic{topicID: topic},
		BrokerConfigs: map[metadata.BrokerID]map[string]string{-2: {feature.Name: "5"}},
		Brokers:       map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, MaxFeatureLevel: 5}}})
}

func sliceAt(number int32, offset int64) tail.Slice {
	batch := record.NewBuilder().Add(1, nil, []byte("value")).Build()
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(0)
	return tail.Slice{TopicID: topicID, Partition: number, BaseOffset: offset, EndOffset: offset + 1,
		Committed: offset, Epochs: []commitlog.EpochEntry{{}}, Batches: batch}
}

func (k *takeover) ship(sequence int64, o tail.Object) {
	o.Topics = []tail.Topic{{ID: topicID, Name: "t", Partitions: 3, ReplicationFactor: 1}}
	data, err := o.Encode()
	k.must(err)
	k.must(k.bucket.Put(k.t.Context(), tail.Key{Sequence: sequence}.String(), bytes.NewReader(data),
		objstore.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, objstore.Castagnoli)}))
}

type watchedBucket struct {
	objstore.Bucket
	k *takeover
}

func (b watchedBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := b.k.onGet(key); err != nil {
		return nil, err
	}
	if strings.HasPrefix(key, tail.Prefix) {
		b.k.tailGets.Add(1)
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func (b watchedBucket) Put(ctx context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	err := b.Bucket.Put(ctx, key, body, o)
	if strings.HasPrefix(key, fence.Prefix) && strings.HasSuffix(key, "01") {
		b.k.isFenced.Store(true)
	}
	return err
}

func (b watchedBucket) List(ctx context.Context, prefix, after string, f func(objstore.ObjectInfo) bool) error {
	if prefix == tail.Prefix && !b.k.isFenced.Load() {
		b.k.t.Error("the tail is listed before the fence is stored")
	}
	return b.Bucket.List(ctx, prefix, after, f)
}

type fakeManifest struct {
	manifest.Manifest
	k *takeover
}

func (fakeManifest) AddIntent(context.Context, metadata.RemoteSegment) error { return nil }

func (m fakeManifest) CommitSegment(_ context.Context, row metadata.RemoteSegment, _ int64) error {
	if err := m.k.onCommit(row.TopicPartition.Partition); err != nil {
		return err
	}
	m.k.mu.Lock()
	defer m.k.mu.Unlock()
	m.k.live[row.TopicPartition] = append(m.k.live[row.TopicPartition], row)
	return nil
}

func (m fakeManifest) LiveSegments(_ context.Context, tp metadata.TopicPartition, from int64,
	_ int) ([]metadata.RemoteSegment, error) {
	m.k.mu.Lock()
	defer m.k.mu.Unlock()
	return slices.Clone(m.k.live[tp][manifest.SegmentOf(m.k.live[tp], from):]), nil
}

func (s takeoverStore) FinalOffsets(context.Context, metadata.BrokerID) (map[metadata.TopicPartition]int64, error) {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	return maps.Clone(s.k.finals), nil
}

func (s takeoverStore) RaiseFinalOffsets(_ context.Context, _ metadata.BrokerID, _ *metadata.Image,
	ends map[metadata.TopicPartition]int64) error {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	maps.Copy(s.k.finals, ends)
	return nil
}

func (s takeoverStore) UploadedEnd(context.Context, metadata.TopicPartition) (int64, error) {
	return s.k.uploaded, nil
}

// expect waits for a partition, which must have a final offset by then.
func (k *takeover) expect(number int32, end, final int64) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), time.Minute)
	k.t.Cleanup(cancel)
	got, _, _, err := k.Restored(ctx, partition(number))
	k.must(err)

	k.mu.Lock()
	defer k.mu.Unlock()
	if stored, ok := k.finals[partition(number)]; got != end || !ok || stored != final {
		k.t.Errorf("partition %d ends at %d, want %d; final offsets %v, want %d", number, got, end, k.finals, final)
	}
}

// holdBusy keeps the objects of busy from being read. reached is closed when that is tried.
func (k *takeover) holdBusy() (reached chan struct{}, release func()) {
	reached = make(chan struct{})
	reach := sync.OnceFunc(func() { close(reached) })
	held, release := context.WithCancel(k.t.Context())
	k.onGet = func(key string) error {
		if at, ok := tail.ParseKey(key); ok && at.Sequence > 0 && at.Sequence <= busyRecords {
			reach()
			<-held.Done()
		}
		return nil
	}
	return reached, release
}

func TestQuietPartitionsDoNotWaitForABusyOne(t *testing.T) {
	k := newTakeover(t)
	_, release := k.holdBusy()
	k.expect(empty, 0, 0)
	k.expect(quiet, 1, 0)
	if gets := k.tailGets.Load(); gets != 3 {
		t.Errorf("%d requests, want one each for the summary, a directory and a slice", gets)
	}

	release()
	k.expect(busy, busyRecords, busyRecords-1)
}

func TestALaterElectionDoesNotWaitForAPass(t *testing.T) {
	k := newTakeover(t)
	reached, release := k.holdBusy()
	k.elect(func(p *metadata.Partition) {
		if p.Partition == quiet {
			p.Leader = metadata.NoBroker
		}
	})
	k.expect(empty, 0, 0)
	<-reached

	k.elect(func(*metadata.Partition) {})
	k.expect(quiet, 1, 0)
	release()
	k.expect(busy, busyRecords, busyRecords-1)
}

// shareBatch gives quiet a segment and a new record. Without the summary, both partitions need the oldest objects.
func (k *takeover) shareBatch() {
	k.expect(quiet, 1, 0)
	k.expect(busy, busyRecords, busyRecords-1)
	delete(k.live, partition(busy))
	k.must(k.bucket.Delete(k.t.Context(), []string{tail.Key{Sequence: 1 + busyRecords}.String()}))
	k.ship(1+busyRecords, tail.Object{Slices: []tail.Slice{sliceAt(quiet, 1)}})
	for sequence := range int64(64) {
		k.ship(2+busyRecords+sequence, tail.Object{})
	}
	k.elect(func(p *metadata.Partition) { p.LeaderEpoch = 2 })
}

func TestAPartitionThatFailsOrHangsHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(k *takeover, over context.Context){
		"its commit hangs": func(k *takeover, over context.Context) {
			k.onCommit = func(number int32) error {
				if number == quiet {
					<-over.Done()
				}
				return nil
			}
		},
		"its index cannot be read": func(k *takeover, over context.Context) {
			index := segment.IdxKey(&k.live[partition(quiet)][0])
			k.onGet = func(key string) error {
				if key == index && over.Err() == nil {
					return objstore.ErrUnavailable
				}
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newTakeover(t)
			k.shareBatch()
			over, end := context.WithCancel(t.Context())
			disturb(k, over)
			k.expect(busy, busyRecords, busyRecords-1)

			end()
			k.expect(quiet, 2, 1)
		})
	}
}

func TestNoPartitionIsReleasedWithoutItsFinalOffset(t *testing.T) {
	k := newTakeover(t)
	k.Store = failingFinals{k.Store}
	for _, number := range []int32{empty, quiet, busy} {
		if _, _, _, err := k.Restored(t.Context(), partition(number)); !errors.Is(err, errNoFinals) {
			t.Errorf("partition %d: %v", number, err)
		}
	}
}

var errNoFinals = errors.New("no final offset is stored")

type failingFinals struct{ tier.Store }

func (failingFinals) RaiseFinalOffsets(context.Context, metadata.BrokerID, *metadata.Image,
	map[metadata.TopicPartition]int64) error {
	return errNoFinals
}

func TestRemovedRecordsThatNoSegmentHadAreReplayed(t *testing.T) {
	k := newTakeover(t)
	k.uploaded = 10
	k.elect(func(p *metadata.Partition) {
		if p.Partition == busy {
			p.LogStartOffset = 20
		}
	})
	k.expect(quiet, 1, 0)
	k.expect(busy, busyRecords, busyRecords-1)
	if rows := k.live[partition(busy)]; rows[0].BaseOffset != 10 {
		t.Errorf("the segments are %+v, want them from offset 10 on", rows)
	}
}
