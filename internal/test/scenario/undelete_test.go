package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/commitlog/record"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// oneEpoch makes a client with one epoch for all of its transactions, as librdkafka is.
var oneEpoch = kgo.MaxVersions(kversion.V3_9_0())

func valueTo(topic, value string) *kgo.Record { return &kgo.Record{Topic: topic, Value: []byte(value)} }

// createOn makes a topic with one partition on these brokers.
func (c *tieredCluster) createOn(topic string, brokers []int32, settings ...string) {
	c.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: brokers}}}}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		req.Topics[0].Configs = append(req.Topics[0].Configs,
			kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	eventually(c.t, func() error { // the last broker may not be known yet
		resp, err := req.RequestWith(c.t.Context(), c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// wantValues fails the test unless readAll finds these values, which spaces separate.
func (c *tieredCluster) wantValues(topic, want string) {
	c.t.Helper()
	records, _ := c.readAll(topic)
	var got []string
	for _, r := range records {
		got = append(got, strings.TrimSpace(string(r.Value)))
	}
	if strings.Join(got, " ") != want {
		c.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
}

// hiddenName returns the name under which brokers have the one deleted topic.
func (c *tieredCluster) hiddenName() string {
	c.t.Helper()
	return testpg.Value[string](c.t, c.sql, `SELECT t.name FROM topic AS t JOIN kept_topic USING (topic_id)`)
}

// wantCommittedOffset fails the test unless group billing is at an offset of a topic.
func (c *tieredCluster) wantCommittedOffset(topic string, want int64) {
	c.t.Helper()
	eventually(c.t, func() error { // the coordinator may not know the topic yet
		offsets, err := c.admin.FetchOffsets(c.t.Context(), "billing")
		got, found := offsets.Lookup(topic, 0)
		if err != nil || !found {
			return fmt.Errorf("offsets %v, %w", offsets, err)
		}
		if got.At != want {
			c.t.Fatalf("the group is at %d of %s, want %d", got.At, topic, want)
		}
		return nil
	})
}

// A transaction ends while one of its topics is deleted. It has one outcome in both topics, and
// the producer's next transaction has its own.
func TestATransactionEndsInADeletedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, test := range map[string]struct {
		first, second kgo.TransactionEndTry
		options       []kgo.Opt
		want          string
	}{
		"abort in one epoch":  {kgo.TryAbort, kgo.TryCommit, []kgo.Opt{oneEpoch}, "second"},
		"commit in one epoch": {kgo.TryCommit, kgo.TryAbort, []kgo.Opt{oneEpoch}, "first"},
		"commit":              {kgo.TryCommit, kgo.TryCommit, nil, "first second"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t)
			c.create()
			c.createOn("other", []int32{1})
			producer := c.newClient(append(test.options, kgo.TransactionalID("till"))...)

			check(t, producer.BeginTransaction())
			c.write(producer, valueTo("flights", "first"), valueTo("other", "first"))
			c.deleteTopic("flights")
			mustEnd(t, producer, test.first)
			c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)
			c.says("topic restore flights", "is back")

			check(t, producer.BeginTransaction())
			c.write(producer, valueTo("flights", "second"), valueTo("other", "second"))
			mustEnd(t, producer, test.second)
			c.wantValues("flights", test.want)
			c.wantValues("other", test.want)
		})
	}
}

// An archived topic gets no markers. Its leader ends what is open before the producer goes on.
func TestATransactionEndsInAnArchivedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, test := range map[string]struct {
		first   kgo.TransactionEndTry
		options []kgo.Opt
		want    string
	}{
		"abort in one epoch": {kgo.TryAbort, []kgo.Opt{oneEpoch}, "second"},
		"commit":             {kgo.TryCommit, nil, "first second"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t)
			c.create()
			producer := c.newClient(append(test.options, kgo.TransactionalID("till"))...)
			beginWith(t, producer, "first")
			c.deleteTopic("flights")
			c.deleteTopic(c.hiddenName())
			mustEnd(t, producer, test.first)
			c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)

			c.says("topic restore flights", "is back", "counts as aborted")
			awaitOffset(t, c.client, latest, 2)
			beginWith(t, producer, "second")
			mustEnd(t, producer, kgo.TryCommit)
			c.wantValues("flights", test.want)
		})
	}
}

// A producer's first batches to a new name have the sequences of those that it sent to the old one.
func TestAProducerGoesOnUnderANewName(t *testing.T) {
	t.Parallel()
	writeOld := func(c *tieredCluster) {
		for i := range 3 {
			c.write(c.client, kgo.KeyStringRecord(fmt.Sprint("old", i), "old"))
		}
	}
	writeNew := func(c *tieredCluster) {
		for i := range 2 {
			c.write(c.client, &kgo.Record{Topic: "renamed", Key: fmt.Append(nil, "new", i), Value: []byte("new")})
		}
		c.wantValues("renamed", "old old old new new")
	}

	t.Run("restored", func(t *testing.T) {
		t.Parallel()
		c := startTiered(t)
		c.create()
		writeOld(c)
		c.deleteTopic("flights")
		c.says("topic restore flights --as renamed")
		writeNew(c)
	})

	t.Run("restored and led by another broker", func(t *testing.T) {
		t.Parallel()
		c := startTiered(t).addBroker()
		c.createOn("flights", []int32{2, 1})
		writeOld(c)
		c.deleteTopic("flights")
		c.says("topic restore flights --as renamed")
		c.brokers[1].Stop(t)
		writeNew(c)
	})

	t.Run("a compacted fork after recovery", func(t *testing.T) {
		t.Parallel()
		atBothLevels(t, func(t *testing.T, level ...string) {
			c := startKillable(t, level...)
			c.create("cleanup.policy=compact", fastUploads)
			writeOld(c)
			c.says("topic fork flights renamed")
			if len(level) > 0 {
				c.brokers[0].Await(t, "a compacted log is whole again")
			}
			c.brokers[0].Kill(t)
			c.start(0)
			writeNew(c)
		})
	})
}

// A broker has the only replica of a deleted topic, whose last record is in no uploaded segment.
func TestScalingInKeepsADeletedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, noTakeover).addBroker()
	c.createOn("flights", []int32{2})
	mustProduce(t, c.client, "local")
	c.deleteTopic("flights")
	hidden := c.hiddenName()

	for _, line := range []string{"cluster status --config " + c.config, "cluster status -X brokers=" + c.addr} {
		mustSay(t, "the replicas of broker 2 are of deleted topics that can be restored: "+hidden, words(line)...)
	}
	c.brokers[1].Stop(t)
	c.says("cluster status", "\nhealthy")
	c.refuses("cluster unregister 2", "only in-sync replicas", hidden+` \(flights\)`)

	c.start(1)
	moved, err := c.admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{hidden: {0: {1}}})
	check(t, err)
	check(t, moved.Error())
	c.awaitCount(1, `SELECT count(*) FROM partition WHERE replicas = '{1}'`)
	c.brokers[1].Stop(t)
	c.says("cluster unregister 2")
	c.says("topic restore flights")
	c.wantValues("flights", "local")
}

// Replicas of a deleted topic that have copies elsewhere do not keep their broker registered.
func TestUnregisteringMovesReplicasOfADeletedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t).addBroker().addBroker()
	c.createOn("flights", []int32{2, 1})
	mustProduce(t, c.client, "local")
	c.deleteTopic("flights")
	c.brokers[1].Stop(t)
	c.says("cluster unregister 2")
	c.says("topic restore flights")
	c.wantValues("flights", "local")
	c.awaitCount(1, `SELECT count(*) FROM partition WHERE replicas = '{3,1}' AND cardinality(isr) = 2`)
}

// Nothing that clients or dashboards see has a deleted topic, and a retry of its deletion ends nothing.
func TestADeletedTopicIsGoneForClients(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create()
	mustProduce(t, c.client, "kept")
	c.commit(1)
	id := testpg.Value[metadata.TopicID](t, c.sql, `SELECT topic_id FROM topic`)
	c.deleteTopic("flights")
	c.expectHidden(id)
	c.expectUnchangeable(id)

	again := kmsg.NewPtrDeleteTopicsRequest()
	again.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}
	deleted, err := again.RequestWith(t.Context(), c.client)
	if err != nil || deleted.Topics[0].ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("DeleteTopics: %+v, %v", deleted, err)
	}
	byID := kmsg.NewPtrMetadataRequest()
	byID.Topics = []kmsg.MetadataRequestTopic{{TopicID: id}}
	described, err := byID.RequestWith(t.Context(), c.client.SeedBrokers()[0])
	if err != nil || described.Topics[0].ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("Metadata: %+v, %v", described, err)
	}
	dirs, err := c.admin.DescribeBrokerLogDirs(t.Context(), 1, nil)
	if err != nil || len(dirs.SortedPartitions()) > 0 {
		t.Errorf("DescribeLogDirs: %+v, %v", dirs, err)
	}
	if offsets, err := c.admin.FetchOffsets(t.Context(), "billing"); err != nil || len(offsets) > 0 {
		t.Errorf("OffsetFetch: %+v, %v", offsets, err)
	}
	c.awaitMetric("kafka_server_replicamanager_partitioncount", isZero)

	c.says("topic restore flights")
	c.wantValues("flights", "kept")
	c.wantCommittedOffset("flights", 1)
}

// A group has read records that are lost with all disks, while their topic is deleted.
func TestADeletedTopicAfterLostDisks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, archived := range []bool{false, true} {
		t.Run(fmt.Sprint("archived=", archived), func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, fastTails, fastBackups)
			c.create(smallSegments)
			c.fill(large, 0, 1)
			c.blockTails()
			c.fill(large, 1, 2)
			awaitTiered(t, c.client, 1)
			c.commit(2)
			c.deleteTopic("flights")
			if archived { // as the releases leave it
				c.deleteTopic(c.hiddenName())
			}
			awaitBackup(t, c.brokers[0])

			said := c.restore(testpg.URL(t))
			if !strings.Contains(said, `"billing" had read flights (deleted)-0 up to offset 2, and goes on from 1`) {
				t.Errorf("the command says\n%s", said)
			}
			c.says("topic restore flights")
			c.wantCommittedOffset("flights", 1)
			c.wantValues("flights", "0")
		})
	}
}

// A partition loses its only disk while Postgres lives. Its group must not skip the new records.
func TestAnUncleanElectionSetsGroupsBack(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails)
	c.create(smallSegments, "unclean.leader.election.enable=true")
	c.fill(large, 0, 1)
	c.blockTails()
	c.fill(large, 1, 2)
	awaitTiered(t, c.client, 1)
	c.commit(2)

	c.lose()
	check(t, os.RemoveAll(c.logDirs[0]))
	c.start(0)
	c.client = c.newClient()
	c.wantValues("flights", "0")
	c.wantCommittedOffset("flights", 1)
}

// removeBackupsAfter makes the backup of a moment the newest one.
func (c *tieredCluster) removeBackupsAfter(moment time.Time) {
	c.t.Helper()
	for _, path := range c.objects(".json.zst") {
		if filepath.Base(filepath.Dir(path)) == "backup" &&
			filepath.Base(path) > moment.UTC().Format("20060102T150405.000Z") {
			check(c.t, os.Remove(path))
		}
	}
}

// Since the backup, a topic was deleted and made again under its name. No tail object says so.
func TestARestoreFindsANamesake(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(fastUploads)
	mustProduce(t, c.client, "old")
	awaitTiered(t, c.client, 1)
	c.sql.Exec(t, `INSERT INTO acl VALUES ('id', 2, 3, 'flights', 'User:eve', '*', 3, false)`) // denies READ
	moment := backedUpMoment(t, c.brokers[0])
	c.blockTails()
	c.deleteTopic("flights")
	c.create(fastUploads)
	c.write(c.newClient(), valueTo("flights", "new"))
	c.awaitCount(2, `SELECT count(*) FROM remote_segment WHERE state = 1`)
	id := testpg.Value[metadata.TopicID](t, c.sql, `SELECT topic_id FROM topic WHERE name = 'flights'`)
	c.lose()
	c.removeBackupsAfter(moment)

	database := testpg.URL(t)
	said, err := c.tryRestore(database, "--disks-lost")
	spare := metadata.SpareName("flights", id)
	if err != nil || !strings.Contains(said, "varve topic restore "+spare+" --as flights") {
		t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	c.wantValues("flights", "old")
	c.wantValues(spare, "new")
	check(t, c.checkCount(1, `SELECT count(*) FROM acl WHERE NOT allow AND name = '`+spare+`'`))

	c.deleteTopic("flights")
	c.deleteTopic(spare)
	testcli.RunAdvice(t, said, "topic restore", "--config", c.config)
	testcli.AwaitOutput(t, "new", "topic consume flights -o :end -f %v --brokers "+c.addr)
}

// Of two brokers, only one starts after the restore, under its old id or under another one.
func TestAnyBrokerStartsAfterLostDisks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, id := range []string{"node.id=1", "node.id=7"} {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, fastBackups).addBroker()
			c.createOn("flights", []int32{2, 1}, fastUploads)
			mustProduce(t, c.client, "uploaded")
			awaitTiered(t, c.client, 1)
			c.awaitCount(1, `SELECT count(*) FROM controller_epoch WHERE broker_id = 1`)
			awaitBackup(t, c.brokers[0])

			c.settings = append(c.settings, id)
			c.restore(testpg.URL(t))
			c.wantValues("flights", "uploaded")
		})
	}
}

// A topic gets another name after the last backup. A batch to that name is sent again after a restore.
func TestARetryToARenamedTopicIsStoredOnce(t *testing.T) {
	t.Parallel()
	c := startKillable(t, fastTails)
	c.create()
	mustProduce(t, c.client, "old")
	id, _, err := c.client.ProducerID(t.Context())
	check(t, err)
	moment := backedUpMoment(t, c.brokers[0])
	c.deleteTopic("flights")
	c.says("topic restore flights --as renamed")
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = id, 0, 0
	batch := b.Add(time.Now().UnixMilli(), nil, []byte("new")).Build()
	send := func() {
		client := c.newClient(kgo.MaxVersions(kversion.V3_9_0()))
		eventually(t, func() error {
			resp, err := (&kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: "renamed",
				Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}).RequestWith(t.Context(), client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		})
	}
	send()
	c.awaitTail(2)
	c.lose()
	c.restoreSaying(moment, true, "")
	send()
	c.wantValues("renamed", "old new")
}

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

// A full disk has dropped the log of a deleted topic.
func TestARestoredTopicWithoutLogsIsNotBack(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create(fastUploads)
	c.write(c.client, valueTo("flights", "first"))
	awaitTiered(t, c.client, 1)
	c.deleteTopic("flights")
	hidden := c.hiddenName()
	c.deleteTopic(hidden)
	c.lose()
	for _, name := range []string{"flights", hidden} {
		logs, err := filepath.Glob(filepath.Join(c.logDirs[0], name+"*"))
		check(t, err)
		for _, log := range logs {
			check(t, os.RemoveAll(log))
		}
	}
	c.start(0)
	c.client = c.newClient()

	said := c.refuses("topic restore flights", "stays offline in 1 partition")
	testcli.RunAdvice(t, said, "cluster partitions elect", "--brokers", c.addr)
	c.wantValues("flights", "first")
}
