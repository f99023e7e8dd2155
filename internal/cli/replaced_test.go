package cli_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestReplacedProcessStopsAcknowledging: a broker's machine is cloned while it runs, and the clone
// takes its place. The topic has one replica, so the first process needs nobody to acknowledge a
// record. It refuses a client that still talks to it: no consumer would see that record.
func TestReplacedProcessStopsAcknowledging(t *testing.T) {
	t.Parallel()
	database := testpg.URL(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*processTime)
	defer cancel()

	original := t.TempDir()
	first := startBrokerOne(t, database, original)
	if _, err := kadm.NewClient(first).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, processTime, "a leader", func() bool { return produceToSeed(ctx, first, "before") == nil })

	// The copy is made again if the running broker renames a file under it.
	clone := t.TempDir()
	eventually(t, func() error { return errors.Join(os.RemoveAll(clone), os.CopyFS(clone, os.DirFS(original))) })
	second := startBrokerOne(t, database, clone)
	testwait.Until(t, processTime, "the clone leads", func() bool { return produceToSeed(ctx, second, "after") == nil })

	// The first process hears of its successor with its next image, and never leads again.
	refuses := func() bool { return errors.Is(produceToSeed(ctx, first, "lost"), kerr.NotLeaderForPartition) }
	testwait.Until(t, processTime, "a refusal of the first process", refuses)
	check(t, produceToSeed(ctx, second, "last"))
	if !refuses() {
		t.Error("the first process takes records again")
	}

	second.AddConsumeTopics("t")
	var seen []string
	for !slices.Contains(seen, "last") && ctx.Err() == nil {
		second.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen = append(seen, string(r.Value)) })
	}
	if !slices.Equal(slices.Compact(slices.Clone(seen)), []string{"before", "after", "last"}) {
		t.Errorf("consumers see %q", seen)
	}
}

// startBrokerOne runs a broker with node.id 1 and its logs in dir, and returns a client of it.
func startBrokerOne(t *testing.T, database, dir string) *kgo.Client {
	t.Helper()
	_, addr, _ := startBroker(t, map[string]string{"varve.metadata.url": database, "log.dirs": dir})
	return newClient(t, addr)
}

// produceToSeed sends a record with acks=all to topic t at the client's first address, whoever
// leads by now.
func produceToSeed(ctx context.Context, client *kgo.Client, value string) error {
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = record.NewBuilder().Add(time.Now().UnixMilli(), nil, []byte(value)).Build()
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = "t"
	topic.Partitions = append(topic.Partitions, partition)

	// The latest versions of Produce name a topic by its id.
	listing := kmsg.NewPtrMetadataRequest()
	listed, err := listing.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	for _, known := range listed.Topics {
		if *known.Topic == topic.Topic {
			topic.TopicID = known.TopicID
		}
	}

	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(processTime.Milliseconds())
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
