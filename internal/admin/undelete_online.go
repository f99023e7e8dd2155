package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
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

	var led []metadata.TopicPartition
	for _, p := range topic.Partitions {
		switch {
		case p.Leader != metadata.NoBroker:
			led = append(led, p.TopicPartition)
		case slices.ContainsFunc(p.Replicas, func(b metadata.BrokerID) bool { return !im.Live(b) }):
			offline.away++
		case p.BucketInSync || metadata.Elect(p, im.Brokers, metadata.KeepLeader, false, 1).Leader != metadata.NoBroker:
			offline.pending++
		default:
			offline.lost++
		}
	}
	if askLeaders {
		unserved, unknown := s.askForEnds(ctx, im, led)
		offline.pending += unserved
		offline.unknown = unknown
	}
	return offline, nil
}

// askForEnds returns for how many partitions their leaders tell no end offset, and for how many they do not respond.
func (s *Service) askForEnds(ctx context.Context, im *metadata.Image,
	led []metadata.TopicPartition) (unserved, unknown int) {
	ask, end := s.Ask.orAsBroker(s.Config, im)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, leadersTimeout)
	defer cancel()

	var responded sync.Map // by broker
	noting := func(ctx context.Context, id metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
		response, err := ask(ctx, id, req)
		if err == nil {
			responded.Store(id, true)
		}
		return response, err
	}
	ends, _ := kafkaops.HighWatermarks(ctx, kafkaops.PeerLeaders(noting), im, led) // the others are counted

	for _, tp := range led {
		_, isServed := ends[tp]
		_, isReached := responded.Load(im.Partition(tp).Leader)
		switch {
		case !isReached:
			unknown++
		case !isServed:
			unserved++
		}
	}
	return unserved, unknown
}
