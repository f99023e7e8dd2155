package pin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/tiering/cache"
	"varve/tiering/internal/tier"
)

// A Pinner decides what a broker's disk cache pins, and downloads it. One goroutine calls PinPass.
type Pinner struct {
	*tier.State
	cache     *cache.Disk
	downloads *tier.Attempts
	unpinned  prometheus.Gauge

	replicas   map[metadata.TopicPartition]*tracked
	isOpen     map[metadata.TopicPartition]bool // has every open log; true: it is tracked
	generation int64                            // of the cache, from before the segments of replicas were read
	polledAt   time.Time

	hasPlan   bool
	plannedAt time.Time
	chosen    []*tracked // the smallest first
}

// New returns the Pinner of a broker whose disk cache is in its first log directory.
func New(s *tier.State, disk *cache.Disk) *Pinner {
	pn := &Pinner{State: s, cache: disk, downloads: s.NewAttempts(min(s.Config.TaskInterval, time.Second)),
		replicas: map[metadata.TopicPartition]*tracked{}, isOpen: map[metadata.TopicPartition]bool{}}
	pn.unpinned = prometheus.NewGauge(prometheus.GaugeOpts{Name: "varve_tier_unpinned_partitions",
		Help: "Small compacted partitions of which the disk cache lacks segments."})
	pinned := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_tier_pinned_bytes",
		Help: "Bytes of small compacted partitions in the disk cache."},
		func() float64 { return float64(disk.PinnedBytes()) })
	if reg := s.Config.Registerer; reg != nil {
		reg.MustRegister(pn.unpinned, pinned)
	}
	return pn
}

// PinPass removes the files of segments that are live no longer, and downloads those of new ones.
func (pn *Pinner) PinPass(ctx context.Context) error {
	if pn.Config.Refused() { // the segments that Postgres lists may not be the live ones
		return jobs.ErrSkipped
	}
	defer pn.countUnpinned()

	// An erasure may have replaced the segments that are known here.
	if generation := pn.cache.PinGeneration(); generation != pn.generation {
		pn.generation = generation
		for _, t := range pn.replicas {
			t.isStale = true
			t.isComplete = false
		}
	}

	now := time.Now()
	pn.track(now)
	if err := pn.poll(ctx, now); err != nil {
		return err
	}
	if err := pn.refresh(ctx, now); err != nil {
		return err
	}

	// A partition that is taken away before its log is open changes nothing else.
	var planning error
	if !pn.hasPlan || now.Sub(pn.plannedAt) >= pn.Config.RetentionInterval {
		planning = pn.plan()
		pn.hasPlan = planning == nil
		pn.plannedAt = now
	}
	return errors.Join(planning, pn.downloadMissing(ctx))
}

// plan chooses the partitions, and removes all other files. REQUIRES: no replica is stale.
func (pn *Pinner) plan() error {
	var small []*tracked
	for _, t := range pn.replicas {
		t.isChosen = false
		if !t.need.isLarge {
			small = append(small, t)
		}
	}
	pn.chosen = choose(small, pn.cache.PinCapacity())

	wanted := map[uuid.UUID]bool{}
	for _, t := range pn.chosen {
		t.isChosen = true
		t.need.addSegments(wanted)
	}
	for _, t := range small {
		t.isComplete = t.isComplete && t.isChosen
	}

	isOpening := pn.openingFunc()
	return pn.cache.RetainPinned(func(owner metadata.TopicPartition, segment uuid.UUID) bool {
		return wanted[segment] || isOpening(owner)
	})
}

// openingFunc returns a function that reports whether a partition has a replica here whose log is not open. Its files
// stay: after a restart, the bucket may be away.
func (pn *Pinner) openingFunc() func(metadata.TopicPartition) bool {
	if pn.Config.Image == nil {
		return func(metadata.TopicPartition) bool { return false }
	}
	image := pn.Config.Image()
	return func(tp metadata.TopicPartition) bool {
		if _, open := pn.isOpen[tp]; open {
			return false
		}
		p := image.Partition(tp)
		return p != nil && slices.Contains(p.Replicas, pn.Config.Self)
	}
}

func (pn *Pinner) countUnpinned() {
	n := 0
	for _, t := range pn.replicas {
		if !t.need.isLarge && (t.isStale || !t.isComplete) {
			n++
		}
	}
	pn.unpinned.Set(float64(n))
}
