package exporter

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/recordage"
	"varve/metadata"
	"varve/replica"
)

const (
	// watchedFor is for how long after a scrape surveys go on. Prometheus itself forgets a series
	// that it has not seen for so long.
	watchedFor = 5 * time.Minute
	// surveyTimeout bounds a survey.
	surveyTimeout = 20 * time.Second
	// leaderTimeout is how long a survey waits for the leaders of partitions.
	leaderTimeout = 2 * time.Second
	// listOffsetsVersion is one that all releases of Varve serve.
	listOffsetsVersion = 7
)

// A survey is what was found out about groups at one time. It does not change once scrapes see it.
type survey struct {
	goodUntil time.Time // by then the next survey is overdue
	failed    bool      // something did not answer, so series are missing

	// These are about the groups that this broker coordinates.
	members       map[string]int
	offsets       []metadata.Position
	unreadOffsets int
	ends          map[metadata.TopicPartition]int64 // high watermarks, as far as leaders have told them

	// These are about the partitions that this broker leads.
	ages       []age
	unreadAges int
	queues     []queue
	times      *recordage.Finder // spares the next survey the reads for groups that stand still
}

// Run finds out the lag of groups again and again, for as long as somebody scrapes. It returns when
// ctx ends.
func (e *Exporter) Run(ctx context.Context) {
	for {
		select {
		case <-e.scraped:
			e.surveyWhileWatched(ctx)
			e.latest.Store(nil)
		case <-ctx.Done():
			return
		}
	}
}

// surveyWhileWatched repeats surveys until nobody has scraped for watchedFor. So a scrape gets
// numbers of some seconds ago, and not those of the scrape before it.
func (e *Exporter) surveyWhileWatched(ctx context.Context) {
	lastScrape := e.now()
	for ctx.Err() == nil && e.now().Sub(lastScrape) < watchedFor {
		settings := e.cfg.Broker()
		found := e.survey(ctx, int(settings.MetricsMaxSeries))
		found.goodUntil = e.now().Add(settings.MetricsLagInterval + surveyTimeout)
		e.latest.Store(found)

		wait.Sleep(ctx, settings.MetricsLagInterval)
		select {
		case <-e.scraped:
			lastScrape = e.now()
		default:
		}
	}
}

// survey finds out as much as it can. It reads up to limit offsets for each of its two parts.
func (e *Exporter) survey(ctx context.Context, limit int) *survey {
	found := &survey{}
	if limit == 0 || e.cfg.Replaced() {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()

	found.times = recordage.New(e.cfg.Tier, cmp.Or(e.latest.Load(), found).times)

	// Each step is tried even if the one before it fails.
	var err error
	found.members, err = e.cfg.Members(ctx)
	err = errors.Join(err, e.surveyGroups(ctx, found, limit), e.surveyAges(ctx, found, limit),
		e.surveyQueues(ctx, found))
	if err != nil {
		// Those who use Postgres, brokers and disks for clients log their failures already.
		e.cfg.Logger.Debug("lag of some groups is not known", "error", err)
		found.failed = true
	}
	return found
}

// surveyGroups finds the offsets of the groups that this broker coordinates, and then the ends of
// their partitions. In the other order a group could seem to be ahead of the end.
func (e *Exporter) surveyGroups(ctx context.Context, found *survey, limit int) (err error) {
	im := e.cfg.Image()
	var shards []int32
	for i, shard := range im.GroupShards {
		if shard.Owner == e.cfg.Self {
			shards = append(shards, int32(i))
		}
	}
	if len(shards) == 0 {
		return nil
	}

	found.offsets, found.unreadOffsets, err = e.cfg.Offsets.PositionsInShards(ctx, shards, limit)
	if err != nil {
		return err
	}
	found.ends, err = e.listEnds(ctx, im, found.offsets)
	return err
}

// listEnds returns the ends of the partitions among offsets that have a leader. With an error it
// also returns the ends that other leaders have told.
func (e *Exporter) listEnds(ctx context.Context, im *metadata.Image,
	offsets []metadata.Position) (ends map[metadata.TopicPartition]int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()

	var tps []metadata.TopicPartition
	for _, at := range offsets {
		tps = append(tps, at.TopicPartition)
	}
	return kafkaops.HighWatermarks(ctx, e.leader, im, tps)
}

// leader is a kafkaops.Leaders over the connections between brokers.
func (e *Exporter) leader(id int32) kmsg.Requestor {
	return kafkaops.RequestFunc(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		req.SetVersion(listOffsetsVersion)
		return e.cfg.Ask(ctx, metadata.BrokerID(id), req)
	})
}

// surveyAges finds the lag in seconds of all groups in the partitions that this broker leads. The
// leader has the records, so that none has to be sent to a coordinator.
func (e *Exporter) surveyAges(ctx context.Context, found *survey, limit int) error {
	var led []metadata.TopicPartition
	e.cfg.Partitions.Each(func(p *replica.Partition) {
		if !metadata.IsHidden(p.Topic()) {
			led = append(led, p.Key())
		}
	})
	if len(led) == 0 {
		return nil
	}

	// Reads take time, and the groups go on meanwhile. So ages count up to the time of the offsets.
	asked := e.now()
	offsets, unread, err := e.cfg.Offsets.PositionsInPartitions(ctx, led, limit)
	if err != nil {
		return err
	}
	found.unreadAges = unread

	var failure error
	for _, at := range offsets {
		p := e.led(at.TopicPartition)
		if p == nil || !p.Caught() {
			continue
		}

		lag, err := found.times.Age(ctx, p, at.Offset, asked)
		if err == nil {
			found.ages = append(found.ages, age{at, lag})
		} else if !errors.Is(err, recordage.ErrUnknown) {
			failure = err
		}
	}
	return failure
}
