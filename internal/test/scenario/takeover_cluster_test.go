package scenario

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
)

const takeoverTimeout = 2 * time.Minute

type takeoverCluster struct {
	*testcluster.Cluster
	t   *testing.T
	ctx context.Context
}

func startTakeoverCluster(t *testing.T, options ...testcluster.ClusterOption) takeoverCluster {
	t.Helper()
	t.Parallel()
	c := testcluster.New(t, inprocess.Run(), testcluster.Options(options...))
	ctx, cancel := context.WithTimeout(t.Context(), 2*takeoverTimeout)
	t.Cleanup(cancel)
	return takeoverCluster{c, t, ctx}
}

func (c takeoverCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c takeoverCluster) client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(c.Bootstrap(), ",")...),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c takeoverCluster) create(topic string, partitions int32, replicas int16, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	_, err := kadm.NewClient(c.client()).CreateTopic(c.ctx, partitions, replicas, configs, topic)
	c.check(err)
}

// produce writes each of values, with itself as the key.
func (c takeoverCluster) produce(client *kgo.Client, topic string, values ...string) {
	c.t.Helper()
	for _, v := range values {
		c.check(client.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

func (c takeoverCluster) reader(topic string) *kgo.Client {
	return c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

// expect wants these values next, in any order.
func (c takeoverCluster) expect(client *kgo.Client, want ...string) {
	c.t.Helper()
	var got []string
	for len(got) < len(want) && c.ctx.Err() == nil {
		client.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("read %q, want %q", got, want)
	}
}

func (c takeoverCluster) wipe(ids ...int) {
	c.t.Helper()
	for _, id := range ids {
		c.check(os.RemoveAll(c.LogDir(id)))
	}
}

// await waits until so many rows match a FROM clause.
func (c takeoverCluster) await(want int, from string) {
	c.t.Helper()
	testcluster.Eventually(c.t, takeoverTimeout, func() error {
		if n := testpg.Count(c.t, c.DatabaseURL(), "SELECT count(*) FROM "+from); n != want {
			return fmt.Errorf("%d rows in %s, want %d", n, from, want)
		}
		return nil
	})
}

func (c takeoverCluster) awaitLog(id int, text string) {
	c.t.Helper()
	testcluster.Eventually(c.t, takeoverTimeout, func() error {
		if !strings.Contains(c.Broker(id).LogText(c.t), text) {
			return fmt.Errorf("broker %d has not logged %q", id, text)
		}
		return nil
	})
}

func (c takeoverCluster) awaitLeadersWithoutLoss() {
	c.t.Helper()
	c.await(0, "partition WHERE leader = -1 OR recovery = 1")
	c.await(0, "partition_loss")
	for _, b := range c.Brokers() {
		if text := b.LogText(c.t); strings.Contains(text, "are lost") || strings.Contains(text, "is lost") {
			c.t.Errorf("the broker in %s reports a loss", b.Dir)
		}
	}
}
