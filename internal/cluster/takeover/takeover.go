// Package takeover decides when a partition stops waiting for a disk, or for a leader that cannot write, and goes on
// from the bucket (docs/internals/design/0017-shutdown.md). The store decides whether that is safe.
package takeover

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/config/feature"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

const (
	interval = 250 * time.Millisecond
	// settleTime is for how long no broker must have joined. Brokers that start together then share the work.
	settleTime   = time.Second
	probeTimeout = 10 * time.Second
	maxElections = 1000 // in one transaction
)

// Store is what the job needs of Postgres. internal/store/cluster documents it.
type Store interface {
	TakeOver(ctx context.Context, offline []*metadata.Partition, derived metadata.TopicID, canFence bool) (int, error)
}

// Config of the job. All fields are required.
type Config struct {
	Self         metadata.BrokerID
	Store        Store
	Image        func() *metadata.Image
	IsController func() bool
	// After is varve.takeover.after.ms.
	After func() time.Duration
	// EmptyDisk says that this broker has started without logs.
	EmptyDisk bool
	// CheckBucket fails unless the bucket responds. Otherwise a disk may be back sooner.
	CheckBucket func(context.Context) error
	// CanFence reports whether the store can keep a leader that has not stopped from acknowledging.
	CanFence func(context.Context) (bool, error)
	// Wake has a run begin at once: see WakeOnLoss.
	Wake   jobs.Signal
	Now    func() time.Time
	Logger *slog.Logger
}

// NewJob returns the job. Every broker keeps the time, so that a change of controllers prolongs no wait.
func NewJob(cfg Config) jobs.Job {
	w := &watcher{Config: cfg}
	return jobs.Job{Name: "takeover", Every: interval, MaxBackoff: 2 * time.Second, Wake: cfg.Wake, RunOnce: w.runOnce,
		Warning: "offline partitions not taken over from the bucket, will be tried again"}
}

type watcher struct {
	Config
	image   *metadata.Image
	offline map[metadata.TopicPartition]time.Time // since when; zero: no disk is awaited
	joined  time.Time                             // when a broker last became live
	asked   int                                   // for how many partitions of image the store has decided
	warned  bool                                  // that the store cannot fence
	reports reportAges
}

func (w *watcher) runOnce(ctx context.Context) error {
	now := w.Now()
	w.observe(w.Image(), now)
	w.reports = w.reports.updated(w.image, now)
	if len(w.offline)+len(w.reports) == 0 || !w.isOnDuty() || w.image.CheckLevel(feature.Takeover) != nil {
		return nil
	}
	due := append(w.due(now), w.reports.yielding(w.image, now)...)
	if len(due) <= w.asked {
		return nil
	}
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := w.CheckBucket(probe); err != nil {
		return err
	}
	canFence, err := w.canFence(probe, due)
	if err != nil {
		return err
	}

	var derived metadata.TopicID
	if t := w.image.ByName[metadata.OffsetsTopic]; t.IsInternal() {
		derived = t.ID
	}
	for some := range slices.Chunk(due, maxElections) {
		elected, err := w.Store.TakeOver(ctx, some, derived, canFence)
		if err != nil {
			return err
		}
		if elected > 0 {
			w.Logger.Info("partitions are taken over from the bucket", "partitions", elected)
		}
	}
	w.asked = len(due)
	return nil
}

// canFence asks the store only if the answer matters.
func (w *watcher) canFence(ctx context.Context, due []*metadata.Partition) (bool, error) {
	if !slices.ContainsFunc(due, func(p *metadata.Partition) bool { return p.BucketInSync }) {
		return false, nil
	}

	ok, err := w.CanFence(ctx)
	if !ok && err == nil && !w.warned {
		w.warned = true
		w.Logger.Warn("the store ignores if-none-match: no partition is taken over after a crash",
			"hint", "make sure that the broker is dead, then elect uncleanly: see docs/replication.md")
	}
	return ok, err
}

func (w *watcher) observe(im *metadata.Image, now time.Time) {
	before, known := w.image, w.offline
	if im == before {
		return
	}
	w.image, w.offline, w.asked = im, map[metadata.TopicPartition]time.Time{}, 0
	for id := range im.Brokers {
		if im.Live(id) && (before == nil || !before.Live(id)) {
			w.joined = now
		}
	}

	// A broker on an empty disk that finds partitions offline is most likely their broker's replacement.
	if before == nil && w.EmptyDisk {
		now = time.Time{}
	}
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if p.Leader != metadata.NoBroker {
				continue
			}
			since, seen := known[p.TopicPartition]
			if !seen {
				since = now
			}
			w.offline[p.TopicPartition] = since
		}
	}
}

func (w *watcher) due(now time.Time) (due []*metadata.Partition) {
	if now.Sub(w.joined) < settleTime {
		return nil
	}
	after := w.After()
	for tp, since := range w.offline {
		if p := w.image.Partition(tp); now.Sub(since) >= after || !isAwaited(p, w.image) {
			due = append(due, p)
		}
	}
	return due
}

// isAwaited reports whether a broker is still registered with a disk that has all records of p. If the bucket has them
// too, only one that has stopped counts: it is likely to be restarting, while a crash has cost enough time already.
// Strict topics wait for no disk while another broker stays.
func isAwaited(p *metadata.Partition, im *metadata.Image) bool {
	if bucketpath.StaysInSync(im, p.TopicPartition) && hasLiveBroker(im) {
		return false
	}

	for i, id := range p.Replicas {
		b := im.Brokers[id]
		if b == nil || p.BucketInSync && !b.InShutdown {
			continue
		}
		if (slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id)) &&
			(p.Dirs[i] == uuid.Nil || slices.Contains(b.Dirs, p.Dirs[i])) {
			return true
		}
	}
	return false
}

func hasLiveBroker(im *metadata.Image) bool {
	for id := range im.Brokers {
		if im.Live(id) {
			return true
		}
	}
	return false
}
