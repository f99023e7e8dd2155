package ship

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/config/feature"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

const (
	// reportInterval is how often a broker reports, and idleReportInterval if nothing has changed.
	reportInterval, idleReportInterval = 5 * time.Second, 14 * time.Second
	// handOverTime is for how long a broker reports the position of a partition that it has led.
	handOverTime = 10 * time.Minute
	// maxReportAge is up to what age a report's positions count. Topics may have left the tier since.
	maxReportAge = time.Hour
	// parallelReads is how many requests a job sends at a time.
	parallelReads = 8
)

// inherited is the position of an earlier leadership.
type inherited struct {
	position
	behindSince time.Time // the records behind it are younger
	ended       time.Time // only of this broker's
}

// A tracker follows how far the bucket has each tiered partition that is led here, also while tails
// are off. It is safe for concurrent use.
type tracker struct {
	*tier.State
	resumed  atomic.Bool // the report of this broker's previous process was read
	forced   atomic.Bool // see Shipper.Force
	draining atomic.Bool // see Shipper.Drain
	// paused has the leader epochs of Shipper.Pause. The map is replaced, never changed.
	paused atomic.Pointer[map[metadata.TopicPartition]int32]

	hub     *bucketpath.Hub
	streams []*stream

	mu struct {
		sync.Mutex
		led       map[metadata.TopicPartition]*progress
		viaBucket []*progress // of led; replaced, never changed
		former    map[metadata.TopicPartition]inherited
		observed  time.Time
	}

	// These are report's own.
	reported   metadata.TailReport
	reportedAt time.Time
}

func newTracker(s *tier.State) *tracker {
	t := &tracker{State: s, hub: s.Config.Hub}
	s.Unshipped, s.ReportedEnds = t.isUnshipped, t.reportedEnds
	t.mu.led, t.mu.former = map[metadata.TopicPartition]*progress{}, map[metadata.TopicPartition]inherited{}
	t.mu.observed = time.Now()
	return t
}

// interval returns the time between two objects, or 0 if none may be shipped.
func (t *tracker) interval() time.Duration {
	if !t.mayShip() {
		return 0
	}
	if t.forced.Load() {
		return drainWait
	}
	return t.Config.TailInterval()
}

func (t *tracker) mayShip() bool {
	im := t.Config.Image()
	return im != nil && im.CheckLevel(feature.Tail) == nil && !t.Ownership.Evicted()
}

func isTiered(p *replica.Partition) bool {
	c := p.Config()
	return c.InBucket() && !c.RemoteCopyDisabled
}

// observe returns the tiered partitions that are led here. It reads only memory.
func (t *tracker) observe() []*progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for tp, p := range t.mu.led {
		if !p.isCurrent() || !isTiered(p.Partition) {
			delete(t.mu.led, tp)
			p.limitCleaner(false)
			if at := p.inheritable(); isTiered(p.Partition) && at.offset > 0 {
				t.mu.former[tp] = inherited{at, p.behindSince(now), now}
			}
		}
	}
	maps.DeleteFunc(t.mu.former, func(_ metadata.TopicPartition, f inherited) bool {
		return now.Sub(f.ended) > handOverTime
	})

	led := make([]*progress, 0, len(t.mu.led))
	t.Config.Partitions.All(func(partition *replica.Partition) {
		if !partition.TakesWrites() {
			return
		}
		tp, l := partition.Key(), partition.Log()
		if !isTiered(partition) {
			delete(t.mu.former, tp)
			return
		}
		p := t.mu.led[tp]
		if p == nil || p.Partition != partition {
			p = &progress{Partition: partition, epoch: partition.LeaderEpoch()}
			t.mu.led[tp] = p
			if _, start := l.EpochEnd(p.epoch - 1); start >= 0 || p.epoch == 0 {
				p.mark(mark{max(start, 0), t.mu.observed})
			}
			t.continuePredecessor(p, now)
			p.continueRebuild()
		}

		covered := l.LocalStart()
		if has := t.Coverages.Get(tp); has.To > p.shipped().offset {
			covered = max(covered, has.SharedWith(l.Epochs()).To)
		}
		p.skipTo(covered)

		// Slices end at the high watermark, so records wait from when that has passed them.
		if o := p.Offsets(); o.HighWatermark == o.End || o.HighWatermark > p.shipped().offset {
			p.mark(mark{o.HighWatermark, now})
		}
		led = append(led, p)
	})

	viaBucket := onlyViaBucket(led)
	if len(viaBucket) > len(onlyViaBucket(t.mu.viaBucket)) {
		t.hub.Changed.Notify() // Replicate may sleep
	}
	t.mu.observed, t.mu.viaBucket = now, viaBucket
	return led
}

// limitCleaners keeps compaction below what is shipped, unless a disk is nearly full.
func (t *tracker) limitCleaners() {
	hold := t.interval() > 0 && !t.LowOnSpace.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.led {
		p.limitCleaner(hold)
	}
}

// locate finds out what the bucket has of newly led partitions. Where it fails, shipping begins at
// what is known, and skips ahead later: overlaps are harmless.
func (t *tracker) locate(ctx context.Context, led []*progress) error {
	led = slices.DeleteFunc(slices.Clone(led), (*progress).isLocated)
	if len(led) == 0 && t.resumed.Load() {
		return nil
	}
	earlier, err := t.inherit(ctx)
	if err != nil {
		return err
	}

	var group errgroup.Group
	group.SetLimit(parallelReads)
	for _, p := range led {
		if p.continueAt(earlier[p.Key()]) {
			p.setLocated()
		}
	}
	for _, p := range slices.DeleteFunc(led, (*progress).isLocated) {
		group.Go(func() error {
			live, err := t.PackedRows(ctx, p)
			if err != nil {
				return err
			}
			rows, err := t.RecentRows(ctx, p, live)
			if err != nil {
				return err
			}
			epochs, err := t.EpochsOf(ctx, p, rows)
			if err == nil {
				p.skipTo(tier.Coverage{To: live.To, Epochs: epochs}.SharedWith(p.Log().Epochs()).To)
				p.setLocated()
			}
			return err
		})
	}
	return group.Wait()
}

// inherit returns the position of the latest leader of each partition. Those of earlier ones do not
// count: the sweeper deletes what a later history has cut off.
func (t *tracker) inherit(ctx context.Context) (map[metadata.TopicPartition]inherited, error) {
	reports, err := t.Store.TailReports(ctx)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	merge := func(into map[metadata.TopicPartition]inherited, r metadata.TailReport) {
		for tp, p := range decodePositions(r.Positions) {
			if old, known := into[tp]; r.ReportAge < maxReportAge && (!known || p.isAfter(old.position)) {
				into[tp] = inherited{p, now.Add(-r.ReportAge - r.Age), now}
			}
		}
	}

	t.mu.Lock()
	if own := reports[t.Config.Self]; !t.resumed.Load() {
		merge(t.mu.former, own)
		t.Tail.NoteLate(tail.Key{}, tail.Late{Until: now.Add(own.LateFor - own.ReportAge)})
		t.resumed.Store(true)
	}
	all := maps.Clone(t.mu.former)
	t.mu.Unlock()
	for _, r := range reports {
		merge(all, r)
	}
	return all, nil
}

// reportedEnds is tier.State.ReportedEnds. Unlike for inherit, old reports count: what was committed stays so.
func (t *tracker) reportedEnds(ctx context.Context) (map[metadata.TopicPartition]tier.ReportedEnd, error) {
	reports, err := t.Store.TailReports(ctx)
	if err != nil {
		return nil, err
	}

	ends := map[metadata.TopicPartition]tier.ReportedEnd{}
	for broker, r := range reports {
		positions := decodePositions(r.Positions)
		recent := takeRecent(positions, tail.Stream{Incarnation: t.Config.Owner.Restore, Broker: broker})
		for tp, p := range positions {
			known, isKnown := ends[tp]
			if !isKnown || p.isAfter(position{offset: known.End, leaderEpoch: known.LeaderEpoch}) {
				ends[tp] = tier.ReportedEnd{End: p.offset, LeaderEpoch: p.leaderEpoch, Recent: recent}
			}
		}
	}
	return ends, nil
}

// lagOf measures up to the ends of the logs: with acks=1, records above the high watermark are
// acknowledged, unless they replicate through the bucket.
func lagOf(led []*progress) (lag metadata.TailLag) {
	now := time.Now()
	for _, p := range led {
		if p.viaBucket() && p.Offsets().HighWatermark <= p.shipped().offset {
			continue
		}
		if n := p.Log().BytesFrom(p.shipped().offset); n > 0 {
			lag.Bytes += n
			lag.Age = max(lag.Age, now.Sub(p.behindSince(now)))
		}
	}
	return lag
}

// report tells Postgres the lag and the positions, by one write. Calls must not overlap.
func (t *tracker) report(ctx context.Context) error {
	led := t.observe()
	t.limitFollowers()
	soon, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	if err := t.locate(soon, led); err != nil && !t.resumed.Load() {
		return err
	}

	// The streams come first: the positions then include all records of their earlier objects.
	positions := map[metadata.TopicPartition]position{}
	for _, s := range t.streams {
		positions[streamEntry(s.id)] = position{offset: s.recent.Load()}
	}
	t.mu.Lock()
	for tp, f := range t.mu.former {
		positions[tp] = f.position
	}
	t.mu.Unlock()
	for _, p := range led {
		if at := p.inheritable(); p.isLocated() {
			at.leaderEpoch = p.epoch
			positions[p.Key()] = at
		}
	}
	r := metadata.TailReport{TailLag: lagOf(led), Positions: encodePositions(positions)}
	for _, late := range t.Tail.Late() {
		r.LateFor = max(r.LateFor, time.Until(late.Until))
	}

	change := r
	if bytes.Equal(r.Positions, t.reported.Positions) {
		if r.TailLag == t.reported.TailLag && r.LateFor == 0 && time.Since(t.reportedAt) < idleReportInterval {
			return nil
		}
		change.Positions = nil
	}
	if err := t.Store.ReportTail(ctx, t.Config.Self, change); err != nil {
		t.reported.Positions = nil
		return err
	}
	t.reported, t.reportedAt = r, time.Now()
	return nil
}

func (t *tracker) isUnshipped(tp metadata.TopicPartition, end int64) bool {
	t.mu.Lock()
	p := t.mu.led[tp]
	t.mu.Unlock()
	if p == nil || t.interval() == 0 {
		return t.interval() > 0
	}
	start := p.Log().LogStart()
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.mu.shipped.offset, start) < end
}
