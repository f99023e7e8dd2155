package cli

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/cli/dev"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestReplacedProcessStopsAcknowledging: a broker's machine is cloned while it runs, and the clone
// takes its place. The topic has one replica, so the first process needs nobody to acknowledge a
// record. It refuses a client that still talks to it: no consumer would see that record.
func TestReplacedProcessStopsAcknowledging(t *testing.T) {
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
	testwait.Until(t, processTime, "a copy of the disk", func() bool {
		return exec.Command("cp", "-a", filepath.Join(original, "log"), clone).Run() == nil
	})
	second := startBrokerOne(t, database, clone)
	testwait.Until(t, processTime, "the clone leads", func() bool { return produceToSeed(ctx, second, "after") == nil })

	// The first process hears of its successor with its next image, and never leads again.
	refuses := func() bool { return errors.Is(produceToSeed(ctx, first, "lost"), kerr.NotLeaderForPartition) }
	testwait.Until(t, processTime, "a refusal of the first process", refuses)
	if err := produceToSeed(ctx, second, "last"); err != nil {
		t.Fatal(err)
	}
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

// startBrokerOne runs a process with node.id 1 and its files in dir, and returns a client of it.
func startBrokerOne(t *testing.T, database, dir string) *kgo.Client {
	t.Helper()
	addr := testcluster.FreeAddress(t)
	m := &member{config: filepath.Join(dir, "varve.properties")}
	if err := dev.WriteProperties(m.config, map[string]string{"node.id": "1", "varve.metadata.url": database,
		"listeners": "PLAINTEXT://" + addr, "varve.http.listen": "127.0.0.1:0",
		"log.dirs": filepath.Join(dir, "log")}); err != nil {
		t.Fatal(err)
	}
	m.start(t)
	m.await(t, "ready ")

	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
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
