package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/broker/authconfig"
	"varve/internal/config"
	"varve/internal/store/manifest"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/replica/transport"
	"varve/server"
	"varve/tiering"
)

const (
	// forecastSegments is how many of a partition's oldest segments a forecast reads at first.
	forecastSegments = 4
	// leadersTimeout is how long a forecast waits for the leaders to say what their disks have.
	leadersTimeout = 5 * time.Second
)

// askBroker sends a request to a broker, as another broker would. It is safe for concurrent use.
type askBroker func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error)

// askAsBroker returns an askBroker that connects as a broker with the configuration cfg does. The
// caller calls end when it has asked. If cfg does not allow that, each question fails.
func askAsBroker(cfg *config.Broker, im *metadata.Image) (ask askBroker, end func()) {
	dialer, err := authconfig.DialerAsBroker(cfg)
	if err != nil {
		return func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error) { return nil, err },
			func() {}
	}
	brokers := transport.NewPeers(dialer, "varve-tier-explain", func() *metadata.Image { return im })
	return brokers.Ask, brokers.Close
}

// orAsBroker returns ask, or the results of askAsBroker if ask is nil.
func (ask askBroker) orAsBroker(cfg *config.Broker, im *metadata.Image) (_ askBroker, end func()) {
	if ask != nil {
		return ask, func() {}
	}
	return askAsBroker(cfg, im)
}

// A forecaster foresees the retention of one topic.
type forecaster struct {
	Store    *postgres.Store
	Ask      askBroker
	Topic    *metadata.Topic
	Settings *config.Topic
	Now      time.Time
}

// Forecast returns a forecast for each of partitions. A leader that does not answer is no error: the
// forecast says so.
func (f forecaster) Forecast(ctx context.Context, partitions []*metadata.Partition) ([]shownForecast, error) {
	// The leaders are asked first. A segment that leaves a disk meanwhile is in the bucket by then.
	disks := f.askLeaders(ctx, partitions)

	var numbers []int32
	for _, p := range partitions {
		numbers = append(numbers, p.TopicPartition.Partition)
	}
	summaries, err := f.Store.PartitionSummaries(ctx, f.Topic.ID, numbers, forecastSegments)
	if err != nil {
		return nil, err
	}

	all := []shownForecast{}
	for i, p := range partitions {
		shown, ok := f.foresee(p, summaries[numbers[i]], disks[i])
		for limit := 16 * forecastSegments; !ok; limit *= 16 {
			longer, err := f.Store.PartitionSummaries(ctx, f.Topic.ID, numbers[i:i+1], limit)
			if err != nil {
				return nil, err
			}
			s := longer[numbers[i]]
			if len(s.Oldest) < limit {
				s.Segments = len(s.Oldest) // ends the loop even if the totals were tampered with
			}
			shown, ok = f.foresee(p, s, disks[i])
		}
		all = append(all, shown)
	}
	return all, nil
}

// foresee returns the forecast of p. ok is false if that depends on more segments than s.Oldest.
func (f forecaster) foresee(p *metadata.Partition, s manifest.PartitionSummary,
	leader leaderDisk) (shown shownForecast, ok bool) {
	shown = shownForecast{Partition: int(p.TopicPartition.Partition), Segments: s.Segments, End: s.EndOffset}
	if leader.err != nil {
		shown.DisksUnknown = leader.err.Error()
	}

	// Retention stops at the first segment that stays, so one row can stand for all later ones.
	rows := s.Oldest
	rest := metadata.RemoteSegment{EndOffset: s.EndOffset, LogBytes: s.LogBytes}
	if len(rows) > 0 {
		shown.First = rows[0].BaseOffset
	}
	if len(rows) < s.Segments {
		for i := range rows {
			rest.BaseOffset = rows[i].EndOffset
			rest.LogBytes -= rows[i].LogBytes
			s.Offsets -= rows[i].EndOffset - rows[i].BaseOffset
		}
		if f.Settings.RetentionBytes >= 0 && s.Offsets != rest.EndOffset-rest.BaseOffset {
			return shown, false // what the leader's disk has of a gap counts, too
		}
		if s.Copied {
			rest.Reason = metadata.CopyOfCompacted
		}
		rows = append(slices.Clip(rows), rest)
	}

	next, found := tiering.Foresee(f.Settings, p.LogStartOffset, rows, leader.disk, f.Now)
	if found {
		shown.NextFirst = next.First
		shown.NextEnd = next.End
		shown.When, shown.Why = describeForecast(next, f.Settings)
	}
	return shown, len(s.Oldest) >= s.Segments || next.End < rest.BaseOffset
}

// A leaderDisk is what a leader has on its disk, or why that is not known.
type leaderDisk struct {
	disk *tiering.OnDisk
	err  error
}

// askLeaders returns a leaderDisk for each of partitions. It asks each leader once, and all at the
// same time.
func (f forecaster) askLeaders(ctx context.Context, partitions []*metadata.Partition) []leaderDisk {
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()

	told := make([]leaderDisk, len(partitions))
	led := map[metadata.BrokerID][]int{}
	for i, p := range partitions {
		if p.Leader == metadata.NoBroker {
			told[i].err = errors.New("there is no leader, and retention waits for one")
		} else {
			led[p.Leader] = append(led[p.Leader], i)
		}
	}

	var asking sync.WaitGroup
	for leader, places := range led {
		asking.Go(func() {
			var numbers []int32
			for _, i := range places {
				numbers = append(numbers, partitions[i].TopicPartition.Partition)
			}

			answers, err := f.askLeader(ctx, leader, numbers)
			for n, i := range places {
				told[i].err = err
				if err == nil {
					told[i].disk, told[i].err = server.OnDiskOf(&answers[n])
				}
				if told[i].err != nil {
					told[i].err = fmt.Errorf("broker %d has not said what its disk has: %w", leader, told[i].err)
				}
			}
		})
	}
	asking.Wait()
	return told
}

// askLeader returns a leader's answers about some partitions, in their order.
func (f forecaster) askLeader(ctx context.Context, leader metadata.BrokerID,
	numbers []int32) ([]kmsg.DescribeProducersResponseTopicPartition, error) {
	answer, err := f.Ask(ctx, leader, server.OnDiskRequest(f.Topic, numbers))
	if err != nil {
		return nil, err
	}
	topics := answer.(*kmsg.DescribeProducersResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != len(numbers) {
		return nil, errors.New("its answer is about other partitions")
	}
	return topics[0].Partitions, nil
}

// BlindSpots returns a sentence for each reason why forecasts know only the bucket.
func BlindSpots(forecasts []shownForecast) (sentences []string) {
	const named = 10
	var reasons []string
	partitions := map[string][]string{}
	for _, f := range forecasts {
		if f.DisksUnknown == "" {
			continue
		}
		if partitions[f.DisksUnknown] == nil {
			reasons = append(reasons, f.DisksUnknown)
		}
		partitions[f.DisksUnknown] = append(partitions[f.DisksUnknown], fmt.Sprint(f.Partition))
	}

	for _, reason := range reasons {
		all := partitions[reason]
		if len(all) > named {
			all = append(all[:named], fmt.Sprintf("and %d more", len(all)-named))
		}
		sentences = append(sentences, fmt.Sprintf("of partition %s, only what the bucket has is foreseen: %s",
			strings.Join(all, ", "), reason))
	}
	return sentences
}

// describeForecast says when the offsets of a forecast go, and why.
func describeForecast(f tiering.Forecast, settings *config.Topic) (when, why string) {
	switch {
	case f.Held:
		return "when they are committed", f.Reason + ": an open transaction or a replica that lags holds them"
	case f.Reason != "":
		return "at the next check", f.Reason
	}

	var times, reasons []string
	if !f.At.IsZero() {
		newest := "it has no record"
		if f.Newest >= 0 {
			newest = "its newest record is of " + time.UnixMilli(f.Newest).UTC().Format(time.RFC3339)
		}
		if f.Active {
			newest += " so far"
		}
		times = append(times, f.At.Format(time.RFC3339))
		reasons = append(reasons, "retention.ms: "+newest)
	}
	if f.MoreBytes > 0 {
		more := fmt.Sprintf("when %.1f MB more are written", float64(f.MoreBytes)/1e6)
		if f.Active {
			more += " to later segments"
		}
		times = append(times, more)
		reasons = append(reasons, "retention.bytes")
	}

	switch {
	case len(times) > 0:
		return strings.Join(times, ", or "), strings.Join(reasons, ", or ")
	case settings.CleanupCompact:
		return "when the log is compacted", "cleanup.policy: only the last record of each key stays"
	}
	return "never", "no setting removes it"
}
