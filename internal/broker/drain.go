package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/internal/base/wait"
	"varve/internal/bucket/drain"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/cluster"
	"varve/metadata"
	"varve/replica"
)

// ErrDiskNeeded is wrapped by the error of a broker that has stopped while tiered or compacted partitions depend on
// its log directories, or may do so.
var ErrDiskNeeded = errors.New("keep this broker's disks, and start it on them again")

var (
	errNotLed  = errors.New("this broker has not been able to lead the partition")
	errOffline = errors.New("the partition is offline")
)

const (
	maxDrainPause  = 500 * time.Millisecond
	drainLogPeriod = 5 * time.Second
	maxNamed       = 10 // partitions in the error; the log has all
)

// drain ships the partitions that no other broker leads, and records their final offsets. It tries until ctx
// ends, and returns ErrDiskNeeded for those that are left. The broker must acknowledge no more writes.
func (b *broker) drain(ctx context.Context, ship func() drain.Results) error {
	// Until Postgres responds, any in-sync replica may be the last.
	left := b.inSyncHere(b.publisher.Image())
	if err := b.publisher.Image().CheckLevel(feature.Takeover); err != nil && b.led() > 0 {
		b.log.Warn("no other broker will take this one's partitions over from the bucket", "error", err,
			"hint", "without this disk they stay offline until the upgrade, or an unclean election")
	}
	causes, logged := drain.Results{}, time.Now()
	for pause := settlePoll; ; pause = min(2*pause, maxDrainPause) {
		shipped := ship()
		still, err := b.resign(ctx, shipped)
		if err == nil {
			left = still
		}
		if err == nil || ctx.Err() == nil || len(causes) == 0 { // the deadline hides the real cause
			causes = b.whyLeft(left, shipped, err)
		}

		mayPass := func(r drain.Result) bool { return !r.Permanent }
		if !slices.ContainsFunc(slices.Collect(maps.Values(causes)), mayPass) || !wait.Sleep(ctx, pause) {
			return b.diskNeeded(causes)
		}
		if time.Since(logged) >= drainLogPeriod {
			logged = time.Now()
			b.log.Info("the stop waits for the bucket or Postgres", "partitions", len(left),
				"reason", causes[left[0].TopicPartition].Err, "hint", "SIGINT (Ctrl-C) ends the wait")
		}
	}
}

// resign returns the partitions that still depend on this broker's disks.
func (b *broker) resign(ctx context.Context, shipped drain.Results) ([]*metadata.Partition, error) {
	if err := b.publisher.Refresh(ctx); err != nil {
		return nil, err
	}
	if _, err := b.removeSlowFollowers(ctx); err != nil {
		return nil, err
	}
	im := b.publisher.Image()
	r := cluster.Resignation{ID: b.self(), Epoch: b.node.Epoch(), Shipped: shipped,
		Takeover: im.CheckLevel(feature.Takeover) == nil}
	for id, t := range im.Topics {
		if !b.isShipped(b.current().Topic(t.Configs)) {
			r.LocalOnly = append(r.LocalOnly, id)
		}
	}

	left, err := b.store.Resign(ctx, r)
	if errors.Is(err, kerr.StaleBrokerEpoch) { // another process is this broker, and leads what it can
		err = b.publisher.Refresh(ctx)
		left = slices.DeleteFunc(b.inSyncHere(b.publisher.Image()),
			func(p *metadata.Partition) bool { return p.Leader != metadata.NoBroker })
	}
	return slices.DeleteFunc(left, func(p *metadata.Partition) bool { return !b.isInSyncHere(p) }), err
}

func (b *broker) isShipped(t *config.Topic) bool {
	return b.bucket != nil && t.InBucket() && !t.RemoteCopyDisabled
}

// inSyncHere returns the tiered and compacted partitions for which isInSyncHere.
func (b *broker) inSyncHere(im *metadata.Image) (all []*metadata.Partition) {
	for _, t := range im.Topics {
		if b.isShipped(b.current().Topic(t.Configs)) {
			all = append(all, t.Partitions...)
		}
	}
	return slices.DeleteFunc(all, func(p *metadata.Partition) bool { return !b.isInSyncHere(p) })
}

// isInSyncHere reports whether a log directory of this process has all committed records of p.
func (b *broker) isInSyncHere(p *metadata.Partition) bool {
	i := slices.Index(p.Replicas, b.self())
	return i >= 0 && (slices.Contains(p.ISR, b.self()) || slices.Contains(p.ELR, b.self())) &&
		slices.ContainsFunc(b.dirs, func(d *commitlog.Dir) bool { return d.ID() == p.Dirs[i] || p.Dirs[i] == uuid.Nil })
}

// whyLeft returns an error for each of left. storeErr is that of resign.
func (b *broker) whyLeft(left []*metadata.Partition, shipped drain.Results, storeErr error) drain.Results {
	causes := drain.Results{}
	for _, p := range left {
		r := shipped[p.TopicPartition]
		switch _, failure := b.partitions.Partition(p.TopicPartition); {
		case r.Err != nil:
		case storeErr != nil:
			r.Err = fmt.Errorf("the final offset is not recorded: %w", storeErr)
			r.Permanent = b.tier.Evicted() // a restore has replaced this database
		case errors.Is(failure, kerr.KafkaStorageError) || p.Leader != b.self():
			r.Err, r.Permanent = cmp.Or(failure, errOffline), true
		default:
			r.Err = errNotLed
		}
		causes[p.TopicPartition] = r
	}
	return causes
}

// diskNeeded logs each partition of causes, and returns the broker's error; nil if there are none.
func (b *broker) diskNeeded(causes drain.Results) error {
	byName := map[string]error{}
	for tp, r := range causes {
		topic := b.partitions.TopicName(tp.TopicID)
		byName[fmt.Sprintf("%s-%d", topic, tp.Partition)] = r.Err
		b.log.Error("a partition still needs this broker's disk", "topic", topic, "partition", tp.Partition,
			"error", r.Err, "hint", "keep the disk, and start the broker on it again")
	}
	names := slices.Sorted(maps.Keys(byName))
	if len(names) == 0 {
		return nil
	}
	list := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if len(names) > maxNamed {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamed)
	}
	return fmt.Errorf("not handed over to a broker or the bucket: %s (%w); %w", list, byName[names[0]], ErrDiskNeeded)
}

// warnOfLocalTopics names the topics that stay out of the bucket, and of which no live broker is in sync.
func (b *broker) warnOfLocalTopics() {
	im, counts := b.publisher.Image(), map[string]int{}
	stays := func(id metadata.BrokerID) bool { return id != b.self() && im.Live(id) }
	b.partitions.All(func(p *replica.Partition) {
		if s := im.Partition(p.Key()); s != nil && !b.isShipped(p.Config()) && p.Log().Size() > 0 &&
			b.isInSyncHere(s) && !slices.ContainsFunc(s.ISR, stays) && !im.Topics[s.TopicID].IsInternal() {
			counts[p.Topic()]++
		}
	})
	for _, topic := range slices.Sorted(maps.Keys(counts)) {
		b.log.Warn("a topic that is kept out of the bucket needs this broker's disk", "topic", topic,
			"partitions", counts[topic], "hint", "keep the disk, or its records are lost")
	}
}

// hasLogs reports whether any of the log directories has a partition's directory.
func hasLogs(dirs []string) bool {
	for _, dir := range dirs {
		entries, _ := vfs.OS().ReadDir(dir) // one that is missing has none
		for _, e := range entries {
			if vfs.OS().Exists(filepath.Join(dir, e.Name(), "partition.metadata")) {
				return true
			}
		}
	}
	return false
}
