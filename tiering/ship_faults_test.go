package tiering_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/tail"
)

func (s *shippingStack) runJob(ctx context.Context, name string) error {
	all := s.tier.Jobs()
	return all[slices.IndexFunc(all, func(j jobs.Job) bool { return j.Name == name })].RunOnce(ctx)
}

// A restore with disks makes no segments of tails, so they may be all that an offline partition has.
func TestTailsOfAnEarlierIncarnationWaitForOfflinePartitions(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.append(100)
	s.ship()
	s.plant(uuid.New(), s.firstShipped())
	s.ahead.Store(int64(3 * time.Hour))

	im, tp := *s.publisher.Image(), s.partition.Key()
	topic, p := *im.Topics[tp.TopicID], *im.Partition(tp)
	im.Topics, topic.Partitions = maps.Clone(im.Topics), []*metadata.Partition{&p}
	im.Topics[tp.TopicID] = &topic
	s.cfg.Image = func() *metadata.Image { return &im }
	s.replaceTier()

	online := p
	p.Leader = metadata.NoBroker
	s.collect()
	p.Leader, p.Recovery = online.Leader, metadata.Recovering
	s.collect()
	s.expect("events 0-10", "events 0-10")
	p = online
	s.collect()
	s.expect("events 0-10")
}

// flakyVersions breaks off every third read of a version.
type flakyVersions struct {
	keptVersions
	data  []byte
	reads int
}

func (b *flakyVersions) GetVersion(context.Context, string, string) (io.ReadCloser, error) {
	if b.reads++; b.reads%3 == 0 {
		return io.NopCloser(iotest.ErrReader(tiering.ErrUnavailable)), nil
	}
	return io.NopCloser(bytes.NewReader(b.data)), nil
}

func TestErasureGetsThroughVersionsAlthoughReadsFail(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.appendKeys("a")
	s.ship()
	store := &flakyVersions{keptVersions: keptVersions{Bucket: s.bucket}, data: s.firstShipped()}
	for i := range int64(5) {
		store.keys = append(store.keys, tail.Key{Sequence: i}.String())
	}
	s.cfg.Bucket = store
	s.replaceTier()
	s.eraseUntil(s.ask(), func(state postgres.ErasureState) bool { return state.DoneAt != nil || store.reads > 7 })
	if store.reads != 7 {
		t.Errorf("%d reads of 5 versions, want 7", store.reads)
	}
}

func TestDryRunReadsNoTailsWhileAPartitionHasNoEnd(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.appendKeys(erasedKey)
	s.ship()
	id := s.ask()
	testpg.Exec(t, s.database, `UPDATE erasure SET dry_run = true`)
	testpg.Exec(t, s.database, `INSERT INTO erasure_partition (erasure_id, partition)
		SELECT erasure_id, 1 FROM erasure`)
	s.awaitObstacle(id, "the leaders of other partitions")
	if n := s.tails.gets.Load(); n > 0 {
		t.Errorf("%d GETs, which each pass would repeat", n)
	}
}

func TestABusyBrokerShipsBeforeTheInterval(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	s.replaceTier() // it has heard of no new leadership
	s.ship()
	s.append(60_000)
	_ = s.runJob(t.Context(), "tail")
	s.expect("events 0-0")

	s.ship() // this measures the rate
	s.append(60_000)
	eventually(t, func() bool {
		_ = s.runJob(t.Context(), "tail") // it is skipped until an object is likely to be full
		return len(s.shipped()) == 3
	})
}

// hangingUploads tells of each PUT of a segment, and never completes it.
type hangingUploads struct {
	tiering.Bucket
	begun jobs.Signal
}

func (b hangingUploads) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if !strings.HasSuffix(key, ".log") {
		return b.Bucket.Put(ctx, key, body, o)
	}
	b.begun.Notify()
	<-ctx.Done()
	return ctx.Err()
}

func TestALargeBacklogIsLeftToARunningUpload(t *testing.T) {
	t.Parallel()
	s := startShipping(t, nil)
	store := hangingUploads{s.cfg.Bucket, jobs.NewSignal()}
	s.cfg.Bucket = store
	s.replaceTier()
	for range 3 {
		s.produce(800_000)
	}
	eventually(t, func() bool { return s.partition.Log().Durable() == 30 })
	stop := s.background(func(ctx context.Context) { _ = s.runJob(ctx, "upload") })
	eventually(t, func() bool { return len(store.begun) > 0 })
	s.ship()
	s.expect("events 0-0")

	stop()
	eventually(t, func() bool { s.ship(); return len(s.shipped()) > 1 })
	s.expect("events 0-0", "events 0-10", "events 10-20", "events 20-30")
}
