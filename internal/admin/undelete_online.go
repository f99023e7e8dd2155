package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	// onlineTimeout is how long the partitions of a restored topic may take to serve clients.
	onlineTimeout      = 30 * time.Second
	onlinePollInterval = 100 * time.Millisecond
)

// offlinePartitions counts a topic's partitions that serve no clients, by cause.
type offlinePartitions struct {
	away    int // a broker with a replica is not live
	lost    int // all of their brokers are live, and none has the log
	pending int // they are about to be led
	unknown int // their leaders cannot be reached from here
}

// awaitOnline waits until the restored topic name serves clients, as far as its brokers are live, and says so. Brokers
// may have dropped the logs of an archived topic, and notice that only when they lead. So its leaders are asked.
func (s *Service) awaitOnline(ctx context.Context, id metadata.TopicID, name string, wasArchived bool,
	progress Progress) error {
	for deadline := time.Now().Add(onlineTimeout); ; wait.Sleep(ctx, onlinePollInterval) {
		offline, err := s.findOffline(ctx, id, wasArchived)
		switch {
		case err != nil:
			return fmt.Errorf("topic %s is restored, but its partitions may be offline: %w", name, err)
		case offline.pending > 0 && time.Now().Before(deadline):
			continue
		case offline.lost > 0:
			return fmt.Errorf("topic %s is restored, but stays offline in %s whose logs no broker has any more: go on "+
				"with what the bucket has by `varve cluster partitions elect %[1]s --unclean`", name,
				textfmt.Count(offline.lost, "partition"))
		case offline.pending > 0:
			return fmt.Errorf("topic %s is restored, but no leader has responded for %s within %s: see varve cluster "+
				"status", name, textfmt.Count(offline.pending, "partition"), onlineTimeout)
		case offline.unknown > 0:
			progress.send(Event{Text: fmt.Sprintf("topic %s is restored. The leaders of %s cannot be reached from "+
				"here, and may lack its logs: see varve cluster status", name,
				textfmt.Count(offline.unknown, "partition"))})
		case offline.away > 0:
			progress.send(Event{Text: fmt.Sprintf("topic %s is restored, and waits for the brokers of %s", name,
				textfmt.Count(offline.away, "partition"))})
		default:
			progress.send(Event{Text: "topic " + name + " is back"})
		}
		return nil
	}
}

func (s *Service) findOffline(ctx context.Context, id metadata.TopicID, askLeaders bool) (offline offlinePartitions,
	err error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return offline, err
	}
	topic := im.Topics[id]
	if topic == nil || !topic.IsVisible() {
		return offline, errors.New("it was deleted again")
	}

	ask, end := s.Ask.orAsBroker(s.Config, im)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()
	isReachable := reachable(ctx, ask)

	var led []metadata.TopicPartition
	for _, p := range topic.Partitions {
		leader := metadata.Elect(p, im.Brokers, metadata.KeepLeader, false, 1).Leader
		switch {
		case p.Leader != metadata.NoBroker && !askLeaders:
		case leader != metadata.NoBroker && !isReachable(leader):
			offline.unknown++
		case p.Leader != metadata.NoBroker:
			led = append(led, p.TopicPartition)
		case slices.ContainsFunc(p.Replicas, func(b metadata.BrokerID) bool { return !im.Live(b) }):
			offline.away++
		case p.BucketInSync || leader != metadata.NoBroker:
			offline.pending++
		default:
			offline.lost++
		}
	}

	ends, _ := kafkaops.HighWatermarks(ctx, kafkaops.PeerLeaders(ask), im, led) // the others are asked again
	offline.pending += len(led) - len(ends)
	return offline, nil
}

// reachable returns a function that reports whether a broker responds. It asks each one once.
func reachable(ctx context.Context, ask askBroker) func(metadata.BrokerID) bool {
	known := map[metadata.BrokerID]bool{}
	return func(id metadata.BrokerID) bool {
		if _, asked := known[id]; !asked {
			_, err := ask(ctx, id, kmsg.NewPtrApiVersionsRequest())
			known[id] = err == nil
		}
		return known[id]
	}
}
