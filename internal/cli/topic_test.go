package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestUndelete: somebody deletes a topic by mistake, and another one takes its name. Most of it is
// in the bucket, the last records are on the disk only. It comes back under a new name, with all
// records, its settings, and the offset of its group.
func TestUndelete(t *testing.T) {
	t.Parallel()
	const records = 5
	url := testpg.URL(t)
	set := map[string]string{"varve.metadata.url": url, "varve.bucket.url": "file://" + t.TempDir(),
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
		check(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
	committed := kadm.Offsets{}
	committed.AddOffset("flights", 0, 2, -1)
	check(t, admin.CommitAllOffsets(t.Context(), "readers", committed))
	awaitTiered(t, client, records-1)

	if _, err := admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}

	mustSay(t, "flights", words("topic deleted --url", url)...)
	mustRefuse(t, "already exists", words("topic restore flights --url", url)...)
	mustSay(t, "", words("topic restore flights --as flights-old --url", url)...)
	mustRefuse(t, "", words("topic restore flights --as once-more --url", url)...)

	reader := newClient(t, addr, kgo.ConsumeTopics("flights-old"), kgo.ConsumerGroup("readers"))
	for want := 2; want < records; {
		fetches := reader.PollFetches(t.Context())
		check(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(want) || string(r.Value) != large(want) {
				t.Fatalf("%.9q at offset %d, want %d", r.Value, r.Offset, want)
			}
			want++
		})
	}

	configs, err := admin.DescribeTopicConfigs(t.Context(), "flights-old")
	check(t, err)
	for _, c := range configs[0].Configs {
		if c.Key == "segment.bytes" && c.MaybeValue() != small {
			t.Errorf("segment.bytes=%s", c.MaybeValue())
		}
	}
}
