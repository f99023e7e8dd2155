package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// deleteFlights deletes the topic in Postgres, whichever brokers run, and returns its id.
func (c *tieredCluster) deleteFlights() metadata.TopicID {
	c.t.Helper()
	store, err := postgres.Open(c.t.Context(), postgres.Config{URL: c.url,
		Undelete: func() time.Duration { return time.Hour }})
	check(c.t, err)
	defer store.Close()

	if errs, err := store.DeleteTopics(c.t.Context(), []metadata.TopicRef{{Name: "flights"}}); err != nil ||
		errs[0] != nil {
		c.t.Fatal(errs, err)
	}
	kept, err := store.KeptTopics(c.t.Context())
	check(c.t, err)
	return kept[0].ID
}

// expectHidden asks broker 1, which leads the topic, as clients do that still have its id.
func (c *tieredCluster) expectHidden(id metadata.TopicID) {
	c.t.Helper()
	ctx := c.t.Context()
	broker := c.newClient().SeedBrokers()[0]
	name := metadata.DeletedPrefix + id.String()
	unknown := func(code int16) bool {
		return code == kerr.UnknownTopicID.Code || code == kerr.UnknownTopicOrPartition.Code
	}

	listed, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil || len(listed.Topics) > 0 {
		c.t.Errorf("Metadata: %+v, %v", listed, err)
	}
	described, err := kmsg.NewPtrDescribeTopicPartitionsRequest().RequestWith(ctx, broker)
	if err != nil || len(described.Topics) > 0 {
		c.t.Errorf("DescribeTopicPartitions: %+v, %v", described, err)
	}
	configurable := kmsg.NewPtrListConfigResourcesRequest()
	configurable.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeTopic)}
	resources, err := configurable.RequestWith(ctx, broker)
	if err != nil || resources.Version == 0 || resources.ErrorCode != 0 || len(resources.ConfigResources) > 0 {
		c.t.Errorf("ListConfigResources: %+v, %v", resources, err)
	}

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	fetched, err := fetch.RequestWith(ctx, broker)
	if err != nil || !unknown(fetched.Topics[0].Partitions[0].ErrorCode) {
		c.t.Errorf("Fetch: %+v, %v", fetched, err)
	}

	batch := record.NewBuilder()
	batch.Add(time.Now().UnixMilli(), []byte("late"), nil)
	produce := kmsg.NewPtrProduceRequest()
	produce.Acks = -1
	produce.Topics = []kmsg.ProduceRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}
	produced, err := produce.RequestWith(ctx, broker)
	if err != nil || !unknown(produced.Topics[0].Partitions[0].ErrorCode) {
		c.t.Errorf("Produce: %+v, %v", produced, err)
	}
}

// expectUnchangeable tries what would make the hidden topic another one than was deleted, and what
// would copy its records.
func (c *tieredCluster) expectUnchangeable(id metadata.TopicID) {
	c.t.Helper()
	ctx := c.t.Context()
	client := c.newClient()
	broker := client.SeedBrokers()[0]
	name := metadata.DeletedPrefix + id.String()
	unknown := kerr.UnknownTopicOrPartition.Code

	trim := kmsg.NewPtrDeleteRecordsRequest()
	trim.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: name,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
	if got, err := trim.RequestWith(ctx, broker); err != nil || got.Topics[0].Partitions[0].ErrorCode != unknown {
		c.t.Errorf("DeleteRecords: %+v, %v", got, err)
	}

	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 9}}
	if got, err := grow.RequestWith(ctx, broker); err != nil || got.Topics[0].ErrorCode != unknown {
		c.t.Errorf("CreatePartitions: %+v, %v", got, err)
	}

	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: name,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1")}}}}
	if got, err := alter.RequestWith(ctx, broker); err != nil || got.Resources[0].ErrorCode != unknown {
		c.t.Errorf("IncrementalAlterConfigs: %+v, %v", got, err)
	}

	// The group's coordinator may still be loading.
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "billing"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
	eventually(c.t, func() error {
		got, err := commit.RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		if code := got.Topics[0].Partitions[0].ErrorCode; code != unknown && code != kerr.UnknownTopicID.Code {
			return fmt.Errorf("OffsetCommit has the code %d", code)
		}
		return nil
	})

	// The coordinator looks for the topic before it looks for the transaction, so none is needed.
	pending := kmsg.NewPtrTxnOffsetCommitRequest()
	pending.TransactionalID = "till"
	pending.Group = "billing"
	pending.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: name,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}}
	if got, err := pending.RequestWith(ctx, broker); err != nil || got.Topics[0].Partitions[0].ErrorCode != unknown {
		c.t.Errorf("TxnOffsetCommit: %+v, %v", got, err)
	}

	c.expect(false, "fork "+name+" copy", "there is no topic")
	c.expect(false, "restore "+name+" --records --as copy", "there is no topic")
}

// TestEraseInADeletedTopic: the key is in the bucket and on two disks, and one broker is away when
// the topic is deleted. The command is killed while it waits for that broker. No client gets at the
// topic meanwhile. The brokers end the erasure by themselves, and the topic can be restored with
// all other records.
func TestEraseInADeletedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startErasurePair(t, fastUploads)
	c.produce(c.client, "a", forgotten, "b")
	c.produce(c.client, forgotten, "c")
	c.awaitSwept(1, `SELECT count(*) FROM remote_segment WHERE state = 1 AND end_offset = 5`)
	c.brokers[1].Stop(t)
	id := c.deleteFlights()

	testcli.UseProcesses(t)
	killed := c.begin("erase", "flights", "--key", forgotten)
	setenv(t, testcli.AsProgram, "")
	c.awaitSwept(1, `SELECT count(*) FROM erasure_partition WHERE bucket_round > 0`)
	killed.Kill(t)
	c.expectHidden(id)
	c.expectUnchangeable(id)
	c.expect(true, "deleted", "flights")
	c.expect(false, "erase flights --timeout 1ms --key "+forgotten, "under way already", "NOT COMPLETE")

	c.start(1)
	c.awaitSwept(0, `SELECT count(*) FROM erasure WHERE done_at IS NULL`)
	if left := c.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}
	c.expect(true, "restore flights")
	c.expectRecords("flights", "0:a", "2:b", "4:c")
}

// TestEraseInADeletedNamesake: another topic has the name by now. Its receipt tells how to reach
// the deleted one, which stays deleted.
func TestEraseInADeletedNamesake(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create(fastUploads)
	c.produce(c.client, "a", forgotten, "b")
	awaitTiered(t, c.client, 3)
	id := c.deleteFlights()
	c.create()
	c.deleteTopic(c.hiddenName()) // archived, as the releases leave it

	flag := " --deleted " + id.String()
	c.expect(true, "erase flights --dry-run --key "+forgotten, "flights (deleted)", flag, "no record has")
	c.expect(true, "erase flights --dry-run --key "+forgotten+flag, "1 to 1", "nothing was changed")
	c.expect(true, "erase flights --key "+forgotten+flag, "bucket", "broker 1", "the topic has no such record")
	if n := c.count(`SELECT count(*) FROM topic WHERE topic_id NOT IN (SELECT topic_id FROM kept_topic)`); n != 1 ||
		c.holders() != nil {
		t.Errorf("%d topics exist, and the key is in %q", n, c.holders())
	}

	hidden := metadata.DeletedPrefix + uuid.NewString()
	if _, err := c.admin.CreateTopic(t.Context(), 1, 1, nil, hidden); err == nil {
		t.Errorf("a client has made %s", hidden)
	}
	c.expect(false, "restore flights --as "+hidden, "is reserved")
	c.expect(true, "restore flights --as old")
	c.expectRecords("old", "0:a", "2:b")
}
