package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/memory"
	"varve/internal/bucket/objstore"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/tail"
)

// tailBucket counts the requests for tail objects, and lets a test stand in the way of their PUTs.
type tailBucket struct {
	tiering.Bucket
	puts, gets atomic.Int64
	beforePut  atomic.Pointer[func(ctx context.Context, n int64) error] // n counts from 1
}

func (b *tailBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if strings.HasPrefix(key, tail.Prefix) {
		n := b.puts.Add(1)
		if f := b.beforePut.Load(); f != nil {
			if err := (*f)(ctx, n); err != nil {
				return err
			}
		}
	}
	return b.Bucket.Put(ctx, key, body, o)
}

func (b *tailBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if strings.HasPrefix(key, tail.Prefix) {
		b.gets.Add(1)
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

// onNextPut has f decide the next PUT.
func (b *tailBucket) onNextPut(f func(context.Context) error) {
	next := b.puts.Load() + 1
	b.beforePut.Store(new(func(ctx context.Context, n int64) error {
		if n == next {
			return f(ctx)
		}
		return nil
	}))
}

// A shippingStack is a stack with tails, whose objects have up to 64 KiB.
type shippingStack struct {
	erasingStack
	tails         tailBucket
	cfg           tiering.Config
	off, noBackup atomic.Bool
}

func startShipping(t *testing.T, set map[string]string) *shippingStack {
	t.Helper()
	s := &shippingStack{}
	s.stack = startStack(t, set, func(c *tiering.Config) {
		s.tails.Bucket, c.Bucket = c.Bucket, &s.tails
		c.Owner = tiering.Owner{Cluster: uuid.New()}
		c.Image = func() *metadata.Image { return s.publisher.Image() }
		c.TailMemory = memory.NewPool(6 * 64 << 10)
		c.TailInterval = func() time.Duration {
			if s.off.Load() {
				return 0
			}
			return time.Hour
		}
		c.BackedUp = func() time.Time {
			if s.noBackup.Load() {
				return time.Time{}
			}
			return time.Now()
		}
		s.cfg = *c
	})
	s.writes = &frailErasure{s.store, s.bucket, s.bucket}
	s.restart()
	return s
}

func (s *shippingStack) ship() {
	s.t.Helper()
	must(s.t, s.publisher.Refresh(s.t.Context()))
	must(s.t, s.tier.ShipTail(s.t.Context()))
}

func (s *shippingStack) report() metadata.TailLag {
	s.t.Helper()
	must(s.t, s.runJob(s.t.Context(), "tail-report"))
	lags, err := s.store.TailLags(s.t.Context())
	must(s.t, err)
	return lags[1]
}

// replaceTier gives the stack the tier of a new process.
func (s *shippingStack) replaceTier() {
	cfg := s.cfg
	cfg.Registerer, cfg.Partitions = nil, s.replicas
	s.tier = tiering.New(cfg)
	s.restart()
}

func (s *shippingStack) collect() {
	s.t.Helper()
	for range 2 { // the first pass judges, and may be within the grace
		must(s.t, s.tier.CollectTail(s.t.Context()))
	}
}

// shipped returns the tail objects, the oldest first.
func (s *shippingStack) shipped() (all []*tail.Object) {
	s.t.Helper()
	listed, err := tail.List(s.t.Context(), s.bucket)
	must(s.t, err)
	for _, at := range listed {
		o, err := tail.Read(s.t.Context(), s.bucket, at)
		must(s.t, err)
		all = append(all, o)
	}
	slices.SortStableFunc(all, func(a, b *tail.Object) int { return a.Written.Compare(b.Written) })
	return all
}

// expect compares the slices of each object.
func (s *shippingStack) expect(want ...string) {
	s.t.Helper()
	var got []string
	for _, o := range s.shipped() {
		var parts []string
		for _, slice := range o.Slices {
			i := slices.IndexFunc(o.Topics, func(t tail.Topic) bool { return t.ID == slice.TopicID })
			parts = append(parts, fmt.Sprintf("%s %d-%d", o.Topics[i].Name, slice.BaseOffset, slice.EndOffset))
		}
		slices.Sort(parts)
		got = append(got, strings.Join(parts, ", "))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("tail objects %q, want %q", got, want)
	}
}

// plant stores an object in the stream of a broker that is gone.
func (s *shippingStack) plant(incarnation uuid.UUID, data []byte) {
	s.t.Helper()
	key := tail.Key{Stream: tail.Stream{Incarnation: incarnation, Broker: 7, ID: uuid.New()}}
	must(s.t, s.bucket.Put(s.t.Context(), key.String(), bytes.NewReader(data),
		tiering.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, objstore.Castagnoli)}))
}

func (s *shippingStack) firstShipped() []byte {
	s.t.Helper()
	data, err := s.shipped()[0].Encode()
	must(s.t, err)
	return data
}

func TestShipsOneObjectForAllPartitionsAndNoneWhenIdle(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.create("empty", nil)
	s.create("local", map[string]string{"remote.storage.enable": "false"})
	s.append(100)
	s.create("table", map[string]string{"cleanup.policy": "compact"})
	s.appendKeys("a")
	s.ship()
	s.ship()
	s.expect("empty 0-0, events 0-10, table 0-1")

	s.set("retention.ms", "123456789")
	s.ship()
	all := s.shipped()
	if len(all[0].Topics) != 4 || len(all) != 2 || all[1].Topics[0].Configs["retention.ms"] != "123456789" {
		t.Errorf("topics %+v, then %+v", all[0].Topics, all[len(all)-1].Topics)
	}
	eventually(t, func() bool { return s.cfg.TailMemory.Used() == 0 })
}

func TestShippingContinuesWhereTheLastLeaderStopped(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.upload()
	s.replaceTier()
	s.append(100)
	s.ship()
	s.report()

	s.raiseEpochs()
	s.replaceTier()
	s.append(100)
	s.ship()
	s.report()
	s.expect("events 10-20", "events 20-30")

	// An unclean leader has other records at the reported position.
	must(t, s.partition.Log().TruncateTo(20))
	s.raiseEpochs()
	s.append(100)
	s.append(100)
	s.replaceTier()
	s.ship()
	s.expect("events 10-20", "events 20-30", "events 10-40")
}

func TestBacklogDelaysNoQuietPartition(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	for range 3 {
		s.produce(30_000)
	}
	s.append(200_000)
	s.create("quiet", nil)
	s.append(100)
	s.ship()
	s.expect("events 0-20, quiet 0-10", "events 20-30", "events 30-40")
}

func TestLagCountsOnlyAnUnbrokenRunAsShipped(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	release := make(chan struct{})
	s.tails.beforePut.Store(new(func(context.Context, int64) error { <-release; return nil }))
	stop := s.background(func(ctx context.Context) { _ = s.tier.ShipTail(ctx) })
	eventually(t, func() bool { return s.tails.puts.Load() == 3 }) // no more are sent at a time
	stop()

	s.tails.beforePut.Store(nil)
	s.append(100)
	s.background(func(ctx context.Context) { _ = s.tier.ShipTail(ctx) })
	eventually(t, func() bool { return len(s.shipped()) == 1 })
	if lag := s.report(); lag.Bytes != s.partition.Log().Size() || lag.Age <= 0 {
		t.Errorf("lag %+v behind an object that is missing", lag)
	}
	close(release)
	s.ship()
	if lag := s.report(); lag.Bytes != 0 || lag.Age != 0 {
		t.Errorf("lag %+v", lag)
	}
	eventually(t, func() bool { return s.cfg.TailMemory.Used() == 0 })
}

func TestLagIsMeasuredWhileTailsAreOff(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.off.Store(true)
	s.append(100)
	s.ship()
	size := s.partition.Log().Size()
	if lag := s.report(); lag.Bytes != size || s.counted("varve_tier_tail_lag_bytes") != float64(size) ||
		s.counted("varve_tier_tail_lag_seconds") <= 0 {
		t.Errorf("lag %+v of %d bytes", lag, size)
	}
	s.upload()
	if lag := s.report(); lag.Bytes != 0 {
		t.Errorf("lag %+v after the upload", lag)
	}
	s.append(100)
	s.off.Store(false)
	s.ship()
	s.expect("events 10-20")
}

func TestShippingNeedsTheLevelButNotPostgres(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	current, mixed := s.cfg.Image, *s.publisher.Image()
	mixed.Brokers = map[metadata.BrokerID]*metadata.Broker{2: {ID: 2}}
	s.cfg.Image = func() *metadata.Image { return &mixed }
	s.replaceTier()
	s.ship()
	s.expect()

	testpg.Exec(t, s.database, `ALTER TABLE tail_stream RENAME TO away`)
	s.cfg.Image = current
	s.replaceTier()
	s.tails.onNextPut(func(context.Context) error { return &objstore.Refusal{Status: 503} })
	s.background(s.tier.Run)()
	s.expect("events 0-10")
}

func TestNothingCountsAsShippedAfterARestoreTookTheBucket(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	must(t, tiering.TakeOver(t.Context(), s.bucket, tiering.Owner{Cluster: s.cfg.Owner.Cluster, Restore: uuid.New()}))
	s.background(func(ctx context.Context) { _ = s.tier.ShipTail(ctx) })
	eventually(t, func() bool { return s.counted("varve_tier_tail_interval_seconds") == 0 })
	s.append(100)
	s.ship()
	s.expect("events 0-10")
	if lag := s.report(); lag.Bytes != s.partition.Log().Size() {
		t.Errorf("lag %+v", lag)
	}
}

func TestCleanerStaysBelowWhatIsShipped(t *testing.T) {
	t.Parallel()
	s := startShipping(t, map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"})
	compactTo := func(offset int64) {
		eventually(t, func() bool {
			must(t, s.replicas.CompactOnce(t.Context()))
			return s.partition.Log().Thinned() == offset
		})
	}
	s.ship()
	s.appendKeys("a", "a")
	s.seal()
	s.ship()
	s.appendKeys("a", "a")
	s.seal()
	s.appendKeys("a", "a")
	s.seal()
	compactTo(2)

	// What is compacted all the same is left to the next copy.
	s.off.Store(true)
	s.ship()
	compactTo(6)
	s.off.Store(false)
	s.ship()
	s.upload()
	s.appendKeys("b")
	s.ship()
	s.expect("events 0-0", "events 0-2", "events 2-2", "events 6-7")
}

func TestTailObjectsGoAfterSegmentsAndABackup(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.ship()
	late := s.firstShipped()
	s.collect()
	s.collect()
	if s.expect("events 0-10"); s.tails.gets.Load() != 1 {
		t.Errorf("%d GETs for an object that is still needed", s.tails.gets.Load())
	}

	s.upload()
	s.noBackup.Store(true)
	s.collect()
	s.expect("events 0-10")
	s.noBackup.Store(false)
	s.refused.Store(true)
	_ = s.tier.CollectTail(t.Context())
	s.expect("events 0-10")
	s.refused.Store(false)
	s.plant(uuid.Nil, late)
	s.collect()
	s.expect()

	s.plant(uuid.New(), late)
	s.collect()
	s.expect("events 0-10")
	s.plant(uuid.Nil, []byte("damaged"))
	s.ahead.Store(int64(3 * time.Hour))
	s.collect()
	s.expect()
}

// keptVersions is a store that has a noncurrent version of each of some keys.
type keptVersions struct {
	tiering.Bucket
	tiering.VersionStore
	keys    []string
	deleted chan string
}

func (b keptVersions) ListVersions(context.Context, string) (all []tiering.ObjectVersion, _ error) {
	for _, key := range b.keys {
		all = append(all, tiering.ObjectVersion{Key: key, ID: "1"})
	}
	return all, nil
}

func (b keptVersions) DeleteVersion(_ context.Context, key, _ string) error {
	b.deleted <- key
	return nil
}

func TestSweeperDeletesOnlyVersionsOfGarbage(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.ship()
	s.upload()
	s.append(100)
	s.ship()
	keys := slices.DeleteFunc(s.objects(), func(key string) bool { return !tiering.IsTailKey(key) })
	store := keptVersions{Bucket: s.bucket, keys: keys, deleted: make(chan string, 4)}
	s.cfg.Bucket = store
	s.replaceTier()
	s.collect()
	if len(store.deleted) != 1 || <-store.deleted != keys[0] {
		t.Error("not exactly the version of the first object was deleted")
	}
}

func TestOnePartitionPinsOnlyItsOwnSlices(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.create("uploaded", nil)
	s.append(100)
	s.ship()
	s.upload()
	s.raiseEpochs()
	s.ship()
	s.collect()
	s.expect("events 0-10, uploaded 0-10", "events 10-10, uploaded 10-10")

	s.ahead.Store(int64(5 * time.Hour))
	s.collect()
	s.expect("events 0-10, uploaded 0-0")
}

func TestErasureRevisesTailObjectsOfAllStreams(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.create("people", nil)
	s.appendKeys("a", erasedKey, "b")
	s.ship()
	data := s.firstShipped()
	s.plant(uuid.Nil, data)
	s.plant(uuid.New(), data)
	s.plant(uuid.Nil, data[1:])

	s.erase(s.ask())
	if holders := s.holders(); len(holders) > 0 {
		t.Errorf("the key is in %q", holders)
	}
	s.expect(slices.Repeat([]string{"events 0-10, people 0-3"}, 3)...)
	for _, o := range s.shipped() {
		if !slices.ContainsFunc(o.Slices, func(s tail.Slice) bool { return keysOfBatches(s.Batches) == "0:a 2:b" }) {
			t.Error("other records are gone")
		}
	}
}

func TestErasureWaitsForAHedgedTailPut(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.appendKeys(erasedKey)
	release := make(chan struct{})
	s.tails.onNextPut(func(context.Context) error { <-release; return nil })
	s.ship()

	id := s.ask()
	s.awaitObstacle(id, "is on its way to the bucket")
	close(release)
	s.erase(id)
	if holders := s.holders(); len(holders) > 0 {
		t.Errorf("the key is in %q", holders)
	}
}

func TestErasureWaitsForATailPutWithoutResponse(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	timeout := func(context.Context) error { return context.DeadlineExceeded }
	s.appendKeys("a")
	s.tails.onNextPut(timeout)
	s.ship()
	s.erase(s.ask()) // the object has no such key

	s.appendKeys(erasedKey)
	s.tails.onNextPut(timeout)
	s.ship()
	id := s.ask()
	s.awaitObstacle(id, "a PUT of tail/")
	s.report()
	s.replaceTier()
	s.report()
	s.awaitObstacle(id, "a PUT of a tail object has got no response")

	testpg.Exec(t, s.database, `UPDATE tail_stream SET reported_at = reported_at - late_for`)
	s.replaceTier()
	s.report()
	s.erase(id)
}
