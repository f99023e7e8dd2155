package cli

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/metadata/postgres"
)

// deleteFlights deletes the topic in Postgres, whichever brokers run, and returns its id.
func (r *erasureRig) deleteFlights() metadata.TopicID {
	r.t.Helper()
	store, err := postgres.Open(r.t.Context(), postgres.Config{URL: r.url,
		Undelete: func() time.Duration { return time.Hour }})
	if err != nil {
		r.t.Fatal(err)
	}
	defer store.Close()

	if errs, err := store.DeleteTopics(r.t.Context(), []metadata.TopicRef{{Name: "flights"}}); err != nil ||
		errs[0] != nil {
		r.t.Fatal(errs, err)
	}
	kept, err := store.KeptTopics(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return kept[0].ID
}

// awaitCount waits until a query counts want.
func (r *erasureRig) awaitCount(want int, query string) {
	r.t.Helper()
	eventually(r.t, func() error {
		ageSegments(r.t, r.url, "5 minutes", `state = 2 AND changed_at > now() - interval '1 minute'`)
		if got := testpg.Count(r.t, r.url, query); got != want {
			return fmt.Errorf("%s: %d, want %d", query, got, want)
		}
		return nil
	})
}

// expectHidden asks broker 1, which leads the topic, as clients do that still have its id.
func (r *erasureRig) expectHidden(id metadata.TopicID) {
	r.t.Helper()
	ctx := r.t.Context()
	broker := r.producer().SeedBrokers()[0]
	name := metadata.HiddenName(id)
	unknown := func(code int16) bool {
		return code == kerr.UnknownTopicID.Code || code == kerr.UnknownTopicOrPartition.Code
	}

	listed, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil || len(listed.Topics) > 0 {
		r.t.Errorf("Metadata: %+v, %v", listed, err)
	}
	described, err := kmsg.NewPtrDescribeTopicPartitionsRequest().RequestWith(ctx, broker)
	if err != nil || len(described.Topics) > 0 {
		r.t.Errorf("DescribeTopicPartitions: %+v, %v", described, err)
	}
	configurable := kmsg.NewPtrListConfigResourcesRequest()
	configurable.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeTopic)}
	resources, err := configurable.RequestWith(ctx, broker)
	if err != nil || resources.Version == 0 || resources.ErrorCode != 0 || len(resources.ConfigResources) > 0 {
		r.t.Errorf("ListConfigResources: %+v, %v", resources, err)
	}

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	fetched, err := fetch.RequestWith(ctx, broker)
	if err != nil || !unknown(fetched.Topics[0].Partitions[0].ErrorCode) {
		r.t.Errorf("Fetch: %+v, %v", fetched, err)
	}

	batch := record.NewBuilder()
	batch.Add(time.Now().UnixMilli(), []byte("late"), nil)
	produce := kmsg.NewPtrProduceRequest()
	produce.Acks = -1
	produce.Topics = []kmsg.ProduceRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}
	produced, err := produce.RequestWith(ctx, broker)
	if err != nil || !unknown(produced.Topics[0].Partitions[0].ErrorCode) {
		r.t.Errorf("Produce: %+v, %v", produced, err)
	}
}

// expectUnchangeable tries what would make the hidden topic another one than was deleted, and what
// would copy its records.
func (r *erasureRig) expectUnchangeable(id metadata.TopicID) {
	r.t.Helper()
	ctx := r.t.Context()
	client := r.producer()
	broker := client.SeedBrokers()[0]
	name := metadata.HiddenName(id)
	unknown := kerr.UnknownTopicOrPartition.Code

	trim := kmsg.NewPtrDeleteRecordsRequest()
	trim.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: name,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
	if got, err := trim.RequestWith(ctx, broker); err != nil || got.Topics[0].Partitions[0].ErrorCode != unknown {
		r.t.Errorf("DeleteRecords: %+v, %v", got, err)
	}

	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 9}}
	if got, err := grow.RequestWith(ctx, broker); err != nil || got.Topics[0].ErrorCode != unknown {
		r.t.Errorf("CreatePartitions: %+v, %v", got, err)
	}

	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: name,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1")}}}}
	if got, err := alter.RequestWith(ctx, broker); err != nil || got.Resources[0].ErrorCode != unknown {
		r.t.Errorf("IncrementalAlterConfigs: %+v, %v", got, err)
	}

	// The group's coordinator may still be loading.
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "billing"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: name, TopicID: id,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
	eventually(r.t, func() error {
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
		r.t.Errorf("TxnOffsetCommit: %+v, %v", got, err)
	}

	r.expect(false, "fork "+name+" copy", "there is no topic")
	r.expect(false, "restore "+name+" --records --as copy", "there is no topic")
}

// TestEraseInADeletedTopic: the key is in the bucket and on two disks, and one broker is away when
// the topic is deleted. The command is killed while it waits for that broker. No client gets at the
// topic meanwhile. The brokers end the erasure by themselves, and the topic can be restored with
// all other records.
func TestEraseInADeletedTopic(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 2, map[string]*string{"varve.upload.max.age.ms": new("100")})
	r.produce(r.client, "a", forgotten, "b")
	r.produce(r.client, forgotten, "c")
	r.awaitCount(1, `SELECT count(*) FROM remote_segment WHERE state = 1 AND end_offset = 5`)
	if err := r.brokers[1].cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = r.brokers[1].end(t)
	id := r.deleteFlights()

	killed := r.start("erase", "flights", "--key", forgotten)
	r.awaitCount(1, `SELECT count(*) FROM erasure_partition WHERE bucket_round > 0`)
	if err := killed.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = killed.end(t)
	r.expectHidden(id)
	r.expectUnchangeable(id)
	r.expect(true, "deleted", "flights")
	r.expect(false, "erase flights --timeout 1ms --key "+forgotten, "under way already", "NOT COMPLETE")

	startConfigured(t, r.config(1))
	r.awaitCount(0, `SELECT count(*) FROM topic`)
	if left := r.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}
	r.expect(true, "restore flights")
	r.expectRecords("flights", "0:a", "2:b", "4:c")
}

// TestEraseInADeletedNamesake: another topic has the name by now. Its receipt tells how to reach
// the deleted one, which is a deleted topic again when the command ends.
func TestEraseInADeletedNamesake(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 1, map[string]*string{"varve.upload.max.age.ms": new("100")})
	r.produce(r.client, "a", forgotten, "b")
	awaitTiered(t, r.client, 3)
	id := r.deleteFlights()
	admin := kadm.NewClient(r.client)
	eventually(t, func() error { // the broker may not have seen the deletion yet
		_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights")
		return err
	})

	flag := " --deleted " + id.String()
	r.expect(true, "erase flights --dry-run --key "+forgotten, "flights (deleted)", flag, "no record has")
	r.expect(true, "erase flights --dry-run --key "+forgotten+flag, "1 to 1", "nothing was changed")
	r.expect(true, "erase flights --key "+forgotten+flag, "bucket", "broker 1", "the topic has no such record")
	if n := testpg.Count(t, r.url, `SELECT count(*) FROM topic`); n != 1 || r.holders() != nil {
		t.Errorf("%d topics exist, and the key is in %q", n, r.holders())
	}

	hidden := metadata.HiddenName(id)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, hidden); err == nil {
		t.Errorf("a client has made %s", hidden)
	}
	r.expect(false, "restore flights --as "+hidden, "is reserved")
	r.expect(true, "restore flights --as old")
	r.expectRecords("old", "0:a", "2:b")
}
