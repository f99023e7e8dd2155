package shutdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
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
	errNotLed      = errors.New("this broker has not been able to lead the partition")
	errOffline     = errors.New("the partition is offline")
	errLeaderAcked = errors.New("the bucket lacks records that were acknowledged with acks=1")
)

const (
	maxDrainPause  = 500 * time.Millisecond
	drainLogPeriod = 5 * time.Second
	maxNamed       = 10 // partitions in the error; the log has all
)

// Drain ships the partitions that no other broker leads, and records their final offsets. It tries until ctx
// ends, and returns ErrDiskNeeded for those that are left. The broker must acknowledge no more writes.
func (s *Sequence) Drain(ctx context.Context, ship func() drain.Results) error {
	// Until Postgres responds, any in-sync replica may be the last.
	left := s.inSyncHere(s.cfg.Publisher.Image())
	if err := s.cfg.Publisher.Image().CheckLevel(feature.Takeover); err != nil && s.led() > 0 {
		s.cfg.Logger.Warn("no other broker will take this one's partitions over from the bucket", "error", err,
			"hint", "without this disk they stay offline until the upgrade, or an unclean election")
	}
	causes, logged := drain.Results{}, time.Now()
	for pause := settlePoll; ; pause = min(2*pause, maxDrainPause) {
		shipped := ship()
		still, err := s.resign(ctx, shipped)
		if err == nil {
			left = still
		}
		if err == nil || ctx.Err() == nil || len(causes) == 0 { // the deadline hides the real cause
			causes = s.whyLeft(left, shipped, err)
		}

		mayPass := func(r drain.Result) bool { return !r.Permanent }
		if !slices.ContainsFunc(slices.Collect(maps.Values(causes)), mayPass) || !wait.Sleep(ctx, pause) {
			return s.diskNeeded(causes)
		}
		if time.Since(logged) >= drainLogPeriod {
			logged = time.Now()
			s.cfg.Logger.Info("the stop waits for the bucket or Postgres", "partitions", len(left),
				"reason", causes[left[0].TopicPartition].Err, "hint", "SIGINT (Ctrl-C) ends the wait")
		}
	}
}

// resign returns the partitions that still depend on this broker's disks.
func (s *Sequence) resign(ctx context.Context, shipped drain.Results) ([]*metadata.Partition, error) {
	if err := s.cfg.Publisher.Refresh(ctx); err != nil {
		return nil, err
	}
	if _, err := s.removeSlowFollowers(ctx); err != nil {
		return nil, err
	}

	left, err := s.cfg.Store.Resign(ctx, s.resignation(shipped))
	if errors.Is(err, kerr.StaleBrokerEpoch) { // another process is this broker, and leads what it can
		err = s.cfg.Publisher.Refresh(ctx)
		left = slices.DeleteFunc(s.inSyncHere(s.cfg.Publisher.Image()),
			func(p *metadata.Partition) bool { return p.Leader != metadata.NoBroker })
	}
	return slices.DeleteFunc(left, func(p *metadata.Partition) bool { return !s.isInSyncHere(p) }), err
}

// resignation returns what Postgres is to know of shipped. It gives an error to the partial results that leave out
// records of acks=1, from before the bucket was in sync.
func (s *Sequence) resignation(shipped drain.Results) cluster.Resignation {
	for p, end := range s.leaderAcked {
		if r := shipped[p.Key()]; r.IsPartial && r.End < end {
			r.Err = cmp.Or(r.Err, errLeaderAcked)
			shipped[p.Key()] = r
		}
	}

	// Without the bucket no successor could serve, and this disk may be back sooner.
	im := s.cfg.Publisher.Image()
	r := cluster.Resignation{ID: s.cfg.Self, Epoch: s.cfg.Node.Epoch(), Shipped: shipped,
		Takeover: im.CheckLevel(feature.Takeover) == nil, BucketInSync: im.CheckLevel(feature.BucketInSync) == nil,
		ElectSuccessors: !s.isBucketAway}
	for id, t := range im.Topics {
		if !s.isShipped(s.cfg.Settings().Topic(t.Configs)) {
			r.LocalOnly = append(r.LocalOnly, id)
		}
	}
	return r
}

func (s *Sequence) isShipped(t *config.Topic) bool {
	return s.cfg.HasBucket && t.InBucket() && !t.RemoteCopyDisabled
}

// inSyncHere returns the tiered and compacted partitions for which isInSyncHere.
func (s *Sequence) inSyncHere(im *metadata.Image) (all []*metadata.Partition) {
	for _, t := range im.Topics {
		if s.isShipped(s.cfg.Settings().Topic(t.Configs)) {
			all = append(all, t.Partitions...)
		}
	}
	return slices.DeleteFunc(all, func(p *metadata.Partition) bool { return !s.isInSyncHere(p) })
}

// isInSyncHere reports whether a log directory of this process has all committed records of p.
func (s *Sequence) isInSyncHere(p *metadata.Partition) bool {
	i := slices.Index(p.Replicas, s.cfg.Self)
	isHome := func(d *commitlog.Dir) bool { return d.ID() == p.Dirs[i] || p.Dirs[i] == uuid.Nil }
	return i >= 0 && (slices.Contains(p.ISR, s.cfg.Self) || slices.Contains(p.ELR, s.cfg.Self)) &&
		slices.ContainsFunc(s.cfg.Dirs, isHome)
}

// whyLeft returns an error for each of left. storeErr is that of resign.
func (s *Sequence) whyLeft(left []*metadata.Partition, shipped drain.Results, storeErr error) drain.Results {
	causes := drain.Results{}
	for _, p := range left {
		r := shipped[p.TopicPartition]
		switch _, failure := s.cfg.Partitions.Partition(p.TopicPartition); {
		case r.Err != nil:
		case storeErr != nil:
			r.Err = fmt.Errorf("the final offset is not recorded: %w", storeErr)
			r.Permanent = s.cfg.Tier.Evicted() // a restore has replaced this database
		case errors.Is(failure, kerr.KafkaStorageError) || p.Leader != s.cfg.Self:
			r.Err, r.Permanent = cmp.Or(failure, errOffline), true
		default:
			r.Err = errNotLed
		}
		causes[p.TopicPartition] = r
	}
	return causes
}

// diskNeeded logs each partition of causes, and returns the broker's error; nil if there are none.
func (s *Sequence) diskNeeded(causes drain.Results) error {
	byName := map[string]error{}
	for tp, r := range causes {
		topic := s.cfg.Partitions.TopicName(tp.TopicID)
		byName[fmt.Sprintf("%s-%d", topic, tp.Partition)] = r.Err
		s.cfg.Logger.Error("a partition still needs this broker's disk", "topic", topic, "partition", tp.Partition,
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

// WarnOfLocalTopics names the topics that stay out of the bucket, and of which no live broker is in sync.
func (s *Sequence) WarnOfLocalTopics() {
	im, counts := s.cfg.Publisher.Image(), map[string]int{}
	stays := func(id metadata.BrokerID) bool { return id != s.cfg.Self && im.Live(id) }
	s.cfg.Partitions.All(func(p *replica.Partition) {
		if state := im.Partition(p.Key()); state != nil && !s.isShipped(p.Config()) && p.Log().Size() > 0 &&
			s.isInSyncHere(state) && !slices.ContainsFunc(state.ISR, stays) && !im.Topics[state.TopicID].IsInternal() {
			counts[p.Topic()]++
		}
	})
	for _, topic := range slices.Sorted(maps.Keys(counts)) {
		s.cfg.Logger.Warn("a topic that is kept out of the bucket needs this broker's disk", "topic", topic,
			"partitions", counts[topic], "hint", "keep the disk, or its records are lost")
	}
}
