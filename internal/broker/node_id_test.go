package broker_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/broker"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// An autoCluster runs brokers without node.id. Its fields are those of the last one started.
type autoCluster struct {
	*testcluster.Broker
	cluster *testcluster.Cluster
	t       *testing.T
	url     string
	store   *postgres.Store
	client  *kgo.Client
	admin   *kadm.Client
}

func newAutoCluster(t *testing.T) *autoCluster {
	cluster := testcluster.New(t, inprocess.Run(), testcluster.Brokers(0), testcluster.AutoIDs(),
		testcluster.ManualJobs(), testcluster.Set("varve.upload.max.age.ms", "1"))
	c := &autoCluster{t: t, cluster: cluster, url: cluster.DatabaseURL()}
	var err error
	c.store, err = postgres.Open(t.Context(), postgres.Config{URL: c.url})
	c.expect(err, nil)
	t.Cleanup(c.store.Close)
	return c
}

func (c *autoCluster) expect(got, want error) {
	c.t.Helper()
	if !errors.Is(got, want) {
		c.t.Fatalf("got %v, want %v", got, want)
	}
}

func (c *autoCluster) start(wantID int32, dirs, cordoned string) {
	c.t.Helper()
	b := c.cluster.Add(c.t, testcluster.Set("log.dirs", dirs), testcluster.Set(config.CordonedLogDirs, cordoned))
	if id := c.cluster.NodeID(c.t, len(c.cluster.Brokers())); id != wantID {
		c.t.Fatalf("node id %d, want %d", id, wantID)
	}
	var err error
	c.client, err = kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.MetadataMinAge(20*time.Millisecond))
	c.expect(err, nil)
	c.t.Cleanup(c.client.Close)
	c.Broker, c.admin = b, kadm.NewClient(c.client)
}

func (c *autoCluster) image() *metadata.Image {
	im, err := c.store.Snapshot(c.t.Context())
	c.expect(err, nil)
	return im
}

func TestEmptyBrokerReplacesTheOnlyOne(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c, disk := newAutoCluster(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	expectRecord := func() {
		t.Helper()
		c.client.AddConsumeTopics("t")
		if got := c.client.PollFetches(ctx); got.NumRecords() != 1 {
			t.Fatalf("%d records, %v", got.NumRecords(), got.Err())
		}
	}

	c.start(1001, disk, "")
	created, err := c.admin.CreateTopic(ctx, 1, 1, nil, "t")
	c.expect(err, nil)
	c.expect(c.client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 1<<19)}).FirstErr(), nil)
	testwait.Until(t, time.Minute, "a report that the record is uploaded", func() bool {
		ran := errors.Join(c.Jobs.RunOnce("upload"), c.Jobs.RunOnce("load-report"))
		loads, err := c.store.BrokerLoads(ctx)
		load := loads[1001].Partitions[metadata.TopicPartition{TopicID: metadata.TopicID(created.ID)}]
		return ran == nil && err == nil && load.LocalBytes > 0 && load.MoveBytes == 0
	})
	c.Stop(t)

	c.start(1002, t.TempDir(), "")
	c.expect(c.store.RemoveDeadBroker(ctx, 1001), kerr.InvalidRequest)
	_, err = c.admin.ElectLeaders(ctx, kadm.ElectLiveReplica, nil)
	c.expect(err, nil)
	expectRecord()
	c.expect(c.store.RemoveDeadBroker(ctx, 1001), nil)
	c.Stop(t)

	// The last step of a restore with lost disks.
	c.expect(c.store.GiveUpDisks(ctx), nil)
	c.start(2003, t.TempDir(), "")
	_, err = c.store.ReplaceAbsent(ctx, false)
	c.expect(err, nil)
	expectRecord()

	c.start(1001, t.TempDir()+","+disk, "")
	if _, err := os.Stat(filepath.Join(disk, "t-0")); err == nil {
		t.Error("the returned broker still has its log")
	}
}

// The errors are those of Kafka 4.3.1.
func TestCordonedLogDirs(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c, ctx, a, b := newAutoCluster(t), t.Context(), t.TempDir(), t.TempDir()
	cordon := func(value string, broker ...int32) error {
		got, err := c.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: config.CordonedLogDirs, Value: &value}},
			broker...)
		c.expect(err, nil)
		return got[0].Err
	}
	awaitPlacement := func(want error) {
		t.Helper()
		testwait.Until(t, time.Minute, "placement to follow", func() bool {
			got, err := c.admin.ValidateCreateTopics(ctx, 1, 1, nil, "placed")
			return err == nil && errors.Is(got.Error(), want)
		})
	}

	c.start(1001, a+","+b, a)
	_, err := c.admin.CreateTopic(ctx, 4, 1, nil, "t")
	c.expect(err, nil)
	dirs, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, c.client.Broker(1001))
	c.expect(err, nil)
	if d := dirs.Dirs; !d[0].IsCordoned || len(d[0].Topics) > 0 || d[1].IsCordoned {
		t.Errorf("%+v", d)
	}
	moved, err := c.admin.AlterBrokerReplicaLogDirs(ctx, 1001, kadm.AlterReplicaLogDirsReq{a: {"t": {0: {}}}})
	c.expect(errors.Join(err, moved["t"][0].Err), kerr.InvalidReplicaAssignment)

	for _, bad := range []string{"/nowhere", "*," + a, a + "/", a + ",," + b} {
		c.expect(cordon(bad, 1001), kerr.InvalidRequest)
	}
	c.expect(cordon("*"), kerr.InvalidRequest)
	c.expect(cordon("*", 1001), nil)
	awaitPlacement(kerr.InvalidReplicationFactor)
	grown, err := c.admin.CreatePartitions(ctx, 1, "t")
	c.expect(errors.Join(err, grown.Error()), kerr.InvalidReplicationFactor)
	if p := c.image().ByName["t"].Partitions[0]; p.LeaderEpoch != 0 {
		t.Errorf("the cordon has caused an election: %+v", p)
	}

	manual := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "manual", NumPartitions: -1,
		ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1001}}}}}}
	_, err = manual.RequestWith(ctx, c.client)
	c.expect(errors.Join(err, c.client.ProduceSync(ctx, &kgo.Record{Topic: "manual"}).FirstErr()), nil)

	c.expect(cordon("", 1001), nil)
	awaitPlacement(nil)
	c.expect(c.store.SetDraining(ctx, 1001, true), nil)
	awaitPlacement(kerr.InvalidReplicationFactor)
}

func TestStoredNodeIDIsNotGuessed(t *testing.T) {
	t.Parallel()
	for want, properties := range map[string][]string{"but": {"node.id=1", "node.id=2"}, "cannot tell": {"", "?"}} {
		cfg, _ := config.Examine(map[string]string{"log.dirs": t.TempDir() + "," + t.TempDir()})
		for i, text := range properties {
			if err := os.WriteFile(filepath.Join(cfg.LogDirs[i], "meta.properties"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := broker.WithStoredNodeID(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", properties, err)
		}
	}
}
