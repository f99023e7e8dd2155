// Package offsetsfeed writes __consumer_offsets, for monitors that read commits there.
//
// Partition n shows coordinator shard n. While clients read it, its leader compares the log with
// Postgres, and appends the difference. That is the only way in: commits know nothing of the feed and
// there is no queue to overflow, so transactions, expiry, failovers and restores need no code here. The
// price is that commits of one key between two comparisons become one record.
package offsetsfeed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/replica"
)

const (
	interval    = 200 * time.Millisecond
	idleTimeout = 30 * time.Second // after a partition's last fetch
	maxWait     = 3 * time.Second  // of a request in CatchUp
	maxLongPoll = 5 * time.Minute  // a fetch that asks to wait longer may have lost its client

	// The jobs of all brokers together work for one part in dutyCycle of the time, since they share
	// one Postgres. Each may save up for maxCredit, and pauses for maxPause at most.
	dutyCycle = 10
	maxCredit = 30 * time.Second
	maxPause  = 10 * time.Second
)

// Store reads groups and offsets. Implemented by internal/store/postgres.
type Store interface {
	ShardChecksums(ctx context.Context, shards []int32) (map[int32]int64, error)
	SnapshotShard(ctx context.Context, shard int32) (metadata.ShardSnapshot, error)
}

// Config of a Feed. All fields are required.
type Config struct {
	Store      Store
	Image      func() *metadata.Image
	Partitions *replica.Manager
	// CacheBytes bounds the indexes that are kept between comparisons. The others are read from their
	// logs each time.
	CacheBytes int64
	Now        func() time.Time
}

// A Feed writes the partitions that this broker leads. It is safe for concurrent use.
type Feed struct {
	cfg     Config
	nextRun time.Time // the job's own

	writing chan struct{} // a semaphore of one, which guards writers
	writers [metadata.GroupShards]writer

	mu       sync.Mutex
	demand   [metadata.GroupShards]demand
	failedAt time.Time // zero: the last comparison succeeded
}

// demand is the readers' interest in a partition.
type demand struct {
	until    time.Time
	caughtUp leadership // in which it was last compared with Postgres; zero: not since they came
}

type leadership struct {
	topic metadata.TopicID
	epoch int32
}

// New returns a Feed, whose Job has to be run.
func New(cfg Config) *Feed { return &Feed{cfg: cfg, writing: make(chan struct{}, 1)} }

// Job keeps the partitions up to date that are being fetched.
func (f *Feed) Job() jobs.Job {
	return jobs.Job{Name: "offsets-topic", Every: interval, MaxBackoff: 10 * interval, RunOnce: f.runOnce}
}

// Fetched notes a consumer's fetch of a partition, which may wait that long for records. It returns
// false if the fetch should call CatchUp first.
func (f *Feed) Fetched(p *metadata.Partition, wait time.Duration) (caughtUp bool) {
	now := f.cfg.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	d := &f.demand[p.Partition]
	if !now.Before(d.until) {
		d.caughtUp = leadership{}
	}
	d.until = latest(d.until, now.Add(idleTimeout+min(max(wait, 0), maxLongPoll)))
	return d.caughtUp == leadership{p.TopicID, p.LeaderEpoch}
}

// CatchUp returns when consumers can read all that was committed before the call, in those of the
// partitions that this broker leads. It gives up after maxWait, and at once after a recent failure:
// reading goes on without Postgres.
func (f *Feed) CatchUp(ctx context.Context, partitions []int32) {
	f.mu.Lock()
	failing := f.cfg.Now().Sub(f.failedAt) < maxPause
	f.mu.Unlock()
	if failing {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	// Elections come in bursts, so this broker may lead more of them by the end of a round.
	for done := []*replica.Partition(nil); ctx.Err() == nil; {
		led := f.led(partitions)
		if slices.Equal(led, done) || f.update(ctx, led) != nil { // the job retries, and reports errors
			return
		}
		f.awaitCommitted(ctx, led)
		done = led
	}
}

func (f *Feed) awaitCommitted(ctx context.Context, partitions []*replica.Partition) {
	for _, p := range partitions {
		epoch, end := p.LeaderEpoch(), p.Log().End()
		f.cfg.Partitions.Waiters().Await(ctx, maxWait, []metadata.TopicPartition{p.Key()}, func() bool {
			acked, err := p.Acked(end, -1, epoch)
			return acked || err != nil
		})
	}
}

func (f *Feed) runOnce(ctx context.Context) error {
	start := f.cfg.Now()
	if start.Before(f.nextRun) {
		return jobs.ErrSkipped
	}
	f.evict(start)

	var fetched []int32
	f.mu.Lock()
	for i, d := range f.demand {
		if start.Before(d.until) {
			fetched = append(fetched, int32(i))
		}
	}
	f.mu.Unlock()

	if err := f.update(ctx, f.led(fetched)); err != nil {
		return err
	}
	f.nextRun = nextRun(f.nextRun, start, f.cfg.Now(), countLeaders(f.cfg.Image()))
	return nil
}

// countLeaders returns how many brokers write the topic, and at least 1.
func countLeaders(im *metadata.Image) int {
	leaders := map[metadata.BrokerID]bool{}
	if topic := im.ByName[metadata.OffsetsTopic]; topic != nil {
		for _, p := range topic.Partitions {
			leaders[p.Leader] = true
		}
	}
	return max(len(leaders), 1)
}

// nextRun returns when the job may work again, after a run that was allowed from last on.
func nextRun(last, start, end time.Time, leaders int) time.Time {
	next := latest(last, start.Add(-maxCredit)).Add(dutyCycle * time.Duration(leaders) * end.Sub(start))
	return end.Add(min(next.Sub(end), maxPause))
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// evict drops the indexes that nobody has needed lately.
func (f *Feed) evict(now time.Time) {
	f.writing <- struct{}{}
	defer func() { <-f.writing }()
	for i := range f.writers {
		if w := &f.writers[i]; now.Sub(w.usedAt) > idleTimeout {
			w.dropIndex()
		}
	}
}

// led returns those of the partitions that this broker leads, each once.
func (f *Feed) led(partitions []int32) (led []*replica.Partition) {
	topic := f.cfg.Image().ByName[metadata.OffsetsTopic]
	if !topic.IsInternal() {
		return nil
	}
	var seen [metadata.GroupShards]bool
	for _, n := range partitions {
		if n < 0 || n >= metadata.GroupShards || seen[n] {
			continue
		}
		seen[n] = true
		p, err := f.cfg.Partitions.Partition(metadata.TopicPartition{TopicID: topic.ID, Partition: n})
		if err == nil && p.Leading() {
			led = append(led, p)
		}
	}
	return led
}

// update makes the logs of partitions agree with Postgres.
func (f *Feed) update(ctx context.Context, partitions []*replica.Partition) error {
	if len(partitions) == 0 {
		return nil
	}
	var err error
	select {
	case f.writing <- struct{}{}:
		defer func() { <-f.writing }()
		err = f.updateLocked(ctx, partitions)
	case <-ctx.Done():
		err = ctx.Err()
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case err == nil:
		f.failedAt = time.Time{}
		for _, p := range partitions {
			key := p.Key()
			f.demand[key.Partition].caughtUp = leadership{key.TopicID, f.writers[key.Partition].epoch}
		}
	case !errors.Is(ctx.Err(), context.Canceled): // a client that leaves says nothing about Postgres
		f.failedAt = f.cfg.Now()
	}
	return err
}

// updateLocked goes on after a partition has failed, and returns the first error.
func (f *Feed) updateLocked(ctx context.Context, partitions []*replica.Partition) (failed error) {
	shards := make([]int32, len(partitions))
	for i, p := range partitions {
		shards[i] = p.Key().Partition
	}
	checksums, err := f.cfg.Store.ShardChecksums(ctx, shards)
	if err != nil {
		return err
	}

	for i, shard := range shards {
		w := &f.writers[shard]
		w.use(partitions[i], f.cfg.Now())
		if w.complete && w.checksum == checksums[shard] {
			continue
		}
		var snap metadata.ShardSnapshot
		var err error
		if checksums[shard] != 0 {
			snap, err = f.cfg.Store.SnapshotShard(ctx, shard)
		}
		if err == nil {
			err = w.write(ctx, snap, f.cfg.Image(), f.cfg.Now())
		}
		if err != nil && !errors.Is(err, kerr.NotLeaderForPartition) {
			failed = cmp.Or(failed, fmt.Errorf("%s-%d: %w", metadata.OffsetsTopic, shard, err))
		}
		if f.cachedBytes() > f.cfg.CacheBytes {
			w.dropIndex()
		}
	}
	return failed
}

func (f *Feed) cachedBytes() (sum int64) {
	for i := range f.writers {
		sum += f.writers[i].indexBytes
	}
	return sum
}
