//go:build e2e

package pipelines

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

var records = flag.Int("records", 10000, "how many records the copiers copy")

func TestMain(m *testing.M) { testcluster.Main(m) }

// partitions of every topic.
const partitions = 4

// newClient returns a client of the cluster that ends with the test.
func newClient(t *testing.T, c *testcluster.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	var seeds []string
	for _, b := range c.Brokers() {
		seeds = append(seeds, b.Addr)
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func makeTopics(t *testing.T, c *testcluster.Cluster, names ...string) {
	t.Helper()
	created, err := kadm.NewClient(newClient(t, c)).CreateTopics(t.Context(), partitions, -1, nil, names...)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// fill writes the values 0 to n-1.
func fill(ctx context.Context, t *testing.T, c *testcluster.Cluster, topic string, n int) {
	t.Helper()
	producer := newClient(t, c)
	for i := range n {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)},
			func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("record %d: %v", i, err)
				}
			})
	}
	if err := producer.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

// readCommitted returns the committed records of each partition, up to what is the end now. It ends
// the test when a transaction hangs: then the end cannot be read.
func readCommitted(ctx context.Context, t *testing.T, c *testcluster.Cluster, topic string) [partitions][]*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	reader := newClient(t, c, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords())
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	left := map[int32]int64{} // end offsets of partitions that are not read to their ends
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})

	var all [partitions][]*kgo.Record
	for len(left) > 0 {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("a transaction hangs: %s cannot be read to its ends %v", topic, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				all[r.Partition] = append(all[r.Partition], r)
			}
			if end, ok := left[r.Partition]; ok && r.Offset >= end-1 {
				delete(left, r.Partition)
			}
		})
	}
	return all
}
