//go:build e2e

package transactions

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
)

// TestAbandonedOffsets: a producer sends offsets, and no records, and dies, and so does its
// coordinator. The group must not wait for the decision for ever.
func TestAbandonedOffsets(t *testing.T) {
	const name = "abandoned"
	cluster := testcluster.StartCluster(t, t.TempDir(), 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Address(1)), kgo.TransactionalID(name),
		kgo.DefaultProduceTopic(name), kgo.TransactionTimeout(2*time.Second), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	commit(ctx, t, client, "before")
	producer := performer{client: client, name: name}
	for _, order := range []string{"begin", "offset 10"} {
		if err := producer.obey(order); err != nil {
			t.Fatalf("%s: %v", order, err)
		}
	}
	client.Close()
	cluster.Broker(1).Kill(t)
	cluster.Broker(1).Start(t)

	reader, err := kgo.NewClient(kgo.SeedBrokers(cluster.Address(1)))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	testcluster.Eventually(t, 15*time.Second, func() error { return stableOffset(ctx, reader, name) })
}

// stableOffset returns nil if no transaction holds up who wants to know the group's offset.
func stableOffset(ctx context.Context, client *kgo.Client, name string) error {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = name
	topic := kmsg.NewOffsetFetchRequestGroupTopic()
	topic.Topic = name
	topic.Partitions = []int32{0}
	group.Topics = append(group.Topics, topic)
	req.Groups = append(req.Groups, group)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	answer := resp.Groups[0]
	return errors.Join(kerr.ErrorForCode(answer.ErrorCode), kerr.ErrorForCode(answer.Topics[0].Partitions[0].ErrorCode))
}
