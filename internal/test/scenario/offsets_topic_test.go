package scenario

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// billingPartition is abs("billing".hashCode()) % 50.
const billingPartition = 9

// wantInOffsetsTopic reads the partition of group billing up to its listed end, and compares what is
// left after tombstones.
func (c *tieredCluster) wantInOffsetsTopic(want string) {
	c.t.Helper()
	var end kadm.ListedOffset
	eventually(c.t, func() error {
		ends, err := kadm.NewClient(c.newClient()).ListEndOffsets(c.t.Context(), metadata.OffsetsTopic)
		end, _ = ends.Lookup(metadata.OffsetsTopic, billingPartition)
		return errors.Join(err, ends.Error())
	})
	reader := c.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		metadata.OffsetsTopic: {billingPartition: kgo.NewOffset().AtStart()}}))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), processTime)
	defer cancel()

	state := map[string]string{}
	for next := int64(0); next < end.Offset; {
		fetches := reader.PollRecords(ctx, 1)
		check(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			next = r.Offset + 1
			var key kmsg.OffsetCommitKey
			var value kmsg.OffsetCommitValue
			switch {
			case r.Value == nil:
				delete(state, string(r.Key))
			case r.Key[1] == 2:
				state[string(r.Key)] = string(r.Key[4:])
			default:
				check(c.t, errors.Join(key.ReadFrom(r.Key), value.ReadFrom(r.Value)))
				state[string(r.Key)] = fmt.Sprintf("%s-%d=%d", key.Topic, key.Partition, value.Offset)
			}
		}
	}
	if got := strings.Join(slices.Sorted(maps.Values(state)), " "); got != want {
		c.t.Fatalf("the offsets topic has %q, want %q", got, want)
	}
}

// commitInTransaction sends an offset of group billing, and returns what ends the transaction.
func (c *tieredCluster) commitInTransaction(offset int64) (end func(kgo.TransactionEndTry)) {
	id := fmt.Sprint("copier-", offset)
	producer := c.newClient(kgo.TransactionalID(id))
	beginWith(c.t, producer, "copied")
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	var err error
	req.ProducerID, req.ProducerEpoch, err = producer.ProducerID(c.t.Context())
	check(c.t, err)
	req.TransactionalID, req.Group = id, "billing"
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "flights",
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}
	resp, err := req.RequestWith(c.t.Context(), producer)
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return func(how kgo.TransactionEndTry) { mustEnd(c.t, producer, how) }
}

func TestOffsetsTopicFollowsPostgres(t *testing.T) {
	t.Parallel()
	c := startTiered(t, without("auto.create.topics.enable", "the topic has to exist without it"))
	c.create()
	c.commit(5)
	check(t, c.checkCount(1, `SELECT count(*) FROM topic`))
	c.wantInOffsetsTopic("billing flights-0=5")

	end := c.commitInTransaction(7)
	c.wantInOffsetsTopic("billing flights-0=5")
	end(kgo.TryCommit)
	c.commitInTransaction(8)(kgo.TryAbort)
	c.wantInOffsetsTopic("billing flights-0=7")

	c.deleteTopic("flights")
	c.wantInOffsetsTopic("billing")
	c.says("topic restore flights")
	c.wantInOffsetsTopic("billing flights-0=7")

	// A deleted offsets topic comes back whole.
	c.deleteTopic(metadata.OffsetsTopic)
	c.wantInOffsetsTopic("billing flights-0=7")
	_, err := c.admin.DeleteGroup(t.Context(), "billing")
	check(t, err)
	c.wantInOffsetsTopic("")
}

func TestOffsetsTopicIsReadOnly(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const topic = metadata.OffsetsTopic
	c, ctx := startTiered(t), t.Context()
	c.wantInOffsetsTopic("")
	want := func(got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	}

	listed, err := c.admin.ListTopicsWithInternal(ctx)
	if !listed[topic].IsInternal {
		t.Errorf("not internal: %v, %v", listed.Names(), err)
	}
	want(c.client.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("k")}).FirstErr(), kerr.InvalidTopicException)
	old := c.newClient(kgo.TransactionalID("old"), oneEpoch)
	check(t, old.BeginTransaction())
	want(old.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("k")}).FirstErr(), kerr.TopicAuthorizationFailed)

	_, err = c.admin.CreateTopic(ctx, 1, 1, nil, topic)
	want(err, kerr.TopicAlreadyExists)
	grown, _ := c.admin.CreatePartitions(ctx, 1, topic)
	want(grown.Error(), kerr.InvalidPartitions)
	deleted, _ := c.admin.DeleteRecords(ctx, kadm.Offsets{topic: {0: {Topic: topic}}})
	want(deleted.Error(), kerr.InvalidTopicException)
	altered, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("delete")}},
		topic)
	check(t, err)
	want(altered[0].Err, kerr.InvalidConfig)
	c.set(topic, "segment.ms=60000")

	c.refuses("topic fork "+topic+" copy", "is internal")
	c.refuses("topic erase "+topic+" --key k --dry-run", "is internal")
}

func TestOffsetsTopicAfterFailoverAndRestore(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastBackups, fastTails).addBroker()
	c.create()
	c.commit(5)
	c.wantInOffsetsTopic("billing flights-0=5")
	c.brokers[1].Stop(t)
	c.commit(6)
	c.wantInOffsetsTopic("billing flights-0=6")
	c.start(1)

	awaitBackup(t, c.brokers[0])
	said := c.says("restore --drill") + c.restore(testpg.URL(t))
	if strings.Contains(said, metadata.OffsetsTopic) {
		t.Errorf("nothing of the offsets topic is lost:\n%s", said)
	}
	// A request waits only a few seconds for a burst of elections.
	c.awaitCount(0, `SELECT count(*) FROM partition WHERE leader = -1 OR recovery <> 0`)
	c.wantInOffsetsTopic("billing flights-0=0") // rewound to the end of the log
}
