// Package takeover decides when an offline partition stops waiting for a disk, and goes on from the bucket
// (docs/internals/design/0017-shutdown.md). The store decides whether that is safe.
package takeover

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/config/feature"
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
	TakeOver(ctx context.Context, offline []*metadata.Partition, derived metadata.TopicID) (int, error)
}

// Config of the job. All fields are required.
type Config struct {
	Store        Store
	Image        func() *metadata.Image
	IsController func() bool
	// After is varve.takeover.after.ms.
	After func() time.Duration
	// EmptyDisk says that this broker has started without logs.
	EmptyDisk bool
	// CheckBucket fails unless the bucket responds. Otherwise a disk may be back sooner.
	CheckBucket func(context.Context) error
	Now         func() time.Time
	Logger      *slog.Logger
}

// NewJob returns the job. Every broker keeps the time, so that a change of controllers prolongs no wait.
func NewJob(cfg Config) jobs.Job {
	w := &watcher{Config: cfg}
	return jobs.Job{Name: "takeover", Every: interval, MaxBackoff: 2 * time.Second, RunOnce: w.runOnce,
		Warning: "offline partitions not taken over from the bucket, will be tried again"}
}

type watcher struct {
	Config
	image   *metadata.Image
	offline map[metadata.TopicPartition]time.Time // since when; zero: no disk is awaited
	joined  time.Time                             // when a broker last became live
	asked   int                                   // for how many partitions of image the store has decided
}

func (w *watcher) runOnce(ctx context.Context) error {
	now := w.Now()
	w.observe(w.Image(), now)
	if len(w.offline) == 0 || !w.IsController() || w.image.CheckLevel(feature.Takeover) != nil {
		return nil
	}
	due := w.due(now)
	if len(due) <= w.asked {
		return nil
	}
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := w.CheckBucket(probe); err != nil {
		return err
	}

	var derived metadata.TopicID
	if t := w.image.ByName[metadata.OffsetsTopic]; t.IsInternal() {
		derived = t.ID
	}
	for some := range slices.Chunk(due, maxElections) {
		elected, err := w.Store.TakeOver(ctx, some, derived)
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
		if p := w.image.Partition(tp); now.Sub(since) >= after || !mayReturn(p, w.image) {
			due = append(due, p)
		}
	}
	return due
}

// mayReturn reports whether a broker is still registered with a disk that has all records of p.
func mayReturn(p *metadata.Partition, im *metadata.Image) bool {
	for i, id := range p.Replicas {
		if b := im.Brokers[id]; b != nil && (slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id)) &&
			(p.Dirs[i] == uuid.Nil || slices.Contains(b.Dirs, p.Dirs[i])) {
			return true
		}
	}
	return false
}
