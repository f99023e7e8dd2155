package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestUndelete: somebody deletes a topic by mistake, and another one takes its name. Most of it is
// in the bucket, the last records are on the disk only. It comes back under a new name, with all
// records, its settings, and the offset of its group.
func TestUndelete(t *testing.T) {
	const records = 5
	url := testpg.URL(t)
	set := map[string]string{"node.id": "1", "varve.metadata.url": url, "varve.bucket.url": "file://" + t.TempDir(),
		"remote.log.manager.task.interval.ms": "100"}
	_, addr, _ := startBroker(t, set)
	client := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	small := "1048576"
	settings := map[string]*string{"segment.bytes": &small}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, "flights"); err != nil {
		t.Fatal(err)
	}
	for i := range records {
		record := &kgo.Record{Topic: "flights", Value: []byte(large(i))}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	committed := kadm.Offsets{}
	committed.AddOffset("flights", 0, 2, -1)
	if err := admin.CommitAllOffsets(t.Context(), "readers", committed); err != nil {
		t.Fatal(err)
	}
	awaitTiered(t, client, records-1)

	if _, err := admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}

	topic := func(args ...string) (said string, err error) {
		t.Helper()
		p := startProgram(t, append(append([]string{"topic"}, args...), "--url", url)...)
		err = p.end(t)
		return p.said(), err
	}
	if said, err := topic("deleted"); err != nil || !strings.Contains(said, "flights") {
		t.Errorf("%v\n%s", err, said)
	}
	if said, err := topic("restore", "flights"); err == nil || !strings.Contains(said, "already exists") {
		t.Errorf("restored beside another topic of the name: %v\n%s", err, said)
	}
	if said, err := topic("restore", "flights", "--as", "flights-old"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if said, err := topic("restore", "flights", "--as", "once-more"); err == nil {
		t.Errorf("a topic that is back was restored again: %s", said)
	}

	reader := newClient(t, addr, kgo.ConsumeTopics("flights-old"), kgo.ConsumerGroup("readers"))
	for want := 2; want < records; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(want) || string(r.Value) != large(want) {
				t.Fatalf("%.9q at offset %d, want %d", r.Value, r.Offset, want)
			}
			want++
		})
	}

	configs, err := admin.DescribeTopicConfigs(t.Context(), "flights-old")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if c.Key == "segment.bytes" && c.MaybeValue() != small {
			t.Errorf("segment.bytes=%s", c.MaybeValue())
		}
	}
}
