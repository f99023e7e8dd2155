package pin

import (
	"context"
	"maps"
	"time"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
)

const (
	// pollInterval is how often Postgres is asked for changes that the metadata image does not show.
	pollInterval = 5 * time.Second
	// maxLargePause is after how long at most a large partition is looked at again.
	maxLargePause = time.Hour
)

// A tracked is a replica of a compacted partition.
type tracked struct {
	key         metadata.TopicPartition
	seen        marks
	fingerprint int64

	isStale bool // need has to be read again
	isKnown bool // need was read once
	need    need
	bytes   int64 // of need

	changedAt, readAt time.Time
	isChosen          bool
	isComplete        bool // all of need is pinned
}

// marks are what this broker learns of a partition's segments without asking.
type marks struct {
	leaderEpoch          int32
	logStart, localStart int64
	live                 *manifest.Index // on the leader
}

// mayNeedBucket reports whether p is compacted, and may have segments in the bucket in place of its log's.
func mayNeedBucket(p *replica.Partition) bool {
	c, l := p.Config(), p.Log()
	return c.CleanupCompact && (c.RemoteStorage || l.RemoteCompacted() > 0) && !metadata.IsHidden(p.Topic()) &&
		(l.Sealed() > 0 || l.LocalStart() > 0)
}

// track brings the set of replicas up to date, and notes whose segments may have changed.
func (pn *Pinner) track(now time.Time) {
	wasOpen := pn.isOpen
	pn.isOpen = make(map[metadata.TopicPartition]bool, len(wasOpen))
	pn.Config.Partitions.All(func(p *replica.Partition) {
		pn.isOpen[p.Key()] = mayNeedBucket(p)
		if !pn.isOpen[p.Key()] {
			return
		}
		t := pn.replicas[p.Key()]
		if t == nil {
			t = &tracked{key: p.Key(), isStale: true}
			pn.replicas[p.Key()] = t
		}

		is := marks{leaderEpoch: p.LeaderEpoch(), logStart: p.Log().LogStart(), localStart: p.Log().LocalStart()}
		is.live, _ = pn.Catalog.Packed(p.Key())
		if is != t.seen {
			t.seen = is
			t.isStale = true
			t.changedAt = now
		}

		// A follower sees only the beginning of a pass, which may leave the partition small. The pauses double.
		pause := min(max(t.readAt.Sub(t.changedAt), pollInterval), maxLargePause)
		if t.need.isLarge && now.Sub(t.readAt) >= pause {
			t.isStale = true
		}
	})

	if !maps.Equal(wasOpen, pn.isOpen) {
		maps.DeleteFunc(pn.replicas, func(tp metadata.TopicPartition, _ *tracked) bool { return !pn.isOpen[tp] })
		pn.hasPlan = false
	}
}

// poll finds the changes of small partitions that are not led here, with one query.
func (pn *Pinner) poll(ctx context.Context, now time.Time) error {
	if now.Sub(pn.polledAt) < min(pollInterval, pn.Config.TaskInterval) && !jobs.IsManual(ctx) {
		return nil
	}
	pn.polledAt = now

	var small []metadata.TopicPartition
	for tp, t := range pn.replicas {
		if t.isKnown && !t.need.isLarge && (t.seen.live == nil || !pn.Leads(tp)) {
			small = append(small, tp)
		}
	}
	if len(small) == 0 {
		return nil
	}

	fingerprints, err := pn.Store.LiveFingerprints(ctx, small)
	if err != nil {
		return err
	}
	for _, tp := range small {
		t := pn.replicas[tp]
		fingerprint, known := fingerprints[tp]
		t.isStale = t.isStale || !known || fingerprint != t.fingerprint
		t.fingerprint = fingerprint
	}
	return nil
}

// refresh reads the segments of the partitions that may have changed.
func (pn *Pinner) refresh(ctx context.Context, now time.Time) error {
	for tp, t := range pn.replicas {
		if !t.isStale {
			continue
		}
		n, err := needOf(pn.Catalog.Scan(ctx, tp, t.seen.logStart), t.seen.localStart)
		if err != nil {
			return err
		}

		t.need = n
		t.bytes = n.bytes()
		t.readAt = now
		t.isKnown = true
		t.isStale = false
		t.isComplete = false
		pn.hasPlan = false
	}
	return nil
}
