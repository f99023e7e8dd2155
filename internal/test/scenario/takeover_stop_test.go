package scenario

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/broker"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testshare"
)

// load produces with acks=all and acks=1, and returns once both are acknowledged. Its result ends the load,
// and returns the acknowledged values.
func (c takeoverCluster) load(topic string) (end func() map[string]bool) {
	ctx, cancel := context.WithCancel(c.ctx)
	var mu sync.Mutex
	var began, running sync.WaitGroup
	acked := map[string]bool{}
	clients := []*kgo.Client{c.client(), c.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())}
	for writer := range 8 {
		began.Add(1)
		running.Go(func() {
			warm := sync.OnceFunc(began.Done)
			defer warm()
			for i := 0; ctx.Err() == nil; i++ {
				value := fmt.Sprint(writer, "/", i)
				record := &kgo.Record{Topic: topic, Value: []byte(value)}
				if clients[writer%2].ProduceSync(ctx, record).FirstErr() == nil {
					mu.Lock()
					acked[value] = true
					mu.Unlock()
				}
				if i == 20 {
					warm()
				}
			}
		})
	}
	began.Wait()
	return func() map[string]bool {
		cancel()
		for _, client := range clients {
			client.Close()
		}
		running.Wait()
		return acked
	}
}

func (c takeoverCluster) expectAll(topic string, acked map[string]bool) {
	c.t.Helper()
	total := len(acked)
	for reader := c.reader(topic); len(acked) > 0 && c.ctx.Err() == nil; {
		reader.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) { delete(acked, string(r.Value)) })
	}
	if len(acked) > 0 || total == 0 {
		c.t.Fatalf("%d of %d acknowledged records are missing: %v", len(acked), total, acked)
	}
}

func TestAllBrokersStopUnderLoadAndLoseTheirDisks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, ids := range map[string]testcluster.ClusterOption{"same ids": testcluster.Options(),
		"new ids": testcluster.AutoIDs()} {
		t.Run(name, func(t *testing.T) {
			c := startTakeoverCluster(t, testcluster.Brokers(3), ids)
			c.create("events", 12, 3, "min.insync.replicas=2")
			end := c.load("events")
			c.StopAll(t)
			acked := end()
			c.wipe(1, 2, 3)
			c.StartAll(t)
			c.awaitLeadersWithoutLoss()
			c.expectAll("events", acked)
			c.produce(c.client(), "events", "more")
		})
	}
}

// Nothing waits for replicas here, as with /readyz.
func TestRollingReplacementAsFastAsBrokersStart(t *testing.T) {
	testenv.All(t)
	c := startTakeoverCluster(t, testcluster.Brokers(3), testcluster.AutoIDs())
	c.create("events", 6, 3)
	end := c.load("events")
	for id := 1; id <= 3; id++ {
		c.Broker(id).Stop(t)
		c.wipe(id)
		c.Broker(id).Start(t)
	}
	c.awaitLeadersWithoutLoss()
	c.expectAll("events", end())
}

func TestOpenTransactionsGoOnAfterATakeover(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, option := range map[string]testcluster.ClusterOption{"tails": testcluster.Options(),
		"no tails": testcluster.Disable("varve.tail.interval.ms", "a stop must not depend on periodic shipping")} {
		t.Run(name, func(t *testing.T) {
			c := startTakeoverCluster(t, option)
			c.create("events", 1, 1)
			c.produce(c.client(), "events", "first")
			producers := map[string]*kgo.Client{}
			for _, id := range []string{"commit", "abort", "commit-v1", "abort-v1"} {
				options := []kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(2 * takeoverTimeout)}
				if strings.HasSuffix(id, "v1") { // one epoch for all transactions
					options = append(options, kgo.MaxVersions(kversion.V3_5_0()))
				}
				producers[id] = c.client(options...)
				c.check(producers[id].BeginTransaction())
				c.produce(producers[id], "events", id+" before")
			}
			for range 2 { // the second time, the open transactions are in a segment
				c.StopAll(t)
				c.wipe(1)
				c.StartAll(t)
				c.awaitLeadersWithoutLoss()
			}

			reader := c.reader("events")
			c.expect(reader, "first")
			for id, p := range producers {
				c.produce(p, "events", id+" after")
				c.check(p.EndTransaction(c.ctx, kgo.TransactionEndTry(strings.HasPrefix(id, "commit"))))
			}
			c.produce(c.client(), "events", "last")
			c.expect(reader, "commit before", "commit after", "commit-v1 before", "commit-v1 after", "last")
		})
	}
}

func TestCompactedTopicsGroupsAndQueuesGoOnAfterATakeover(t *testing.T) {
	c := startTakeoverCluster(t, testcluster.AutoIDs())
	c.takeOverStateAndGroups()
	c.expect(c.reader("table"), "before", "after")
}

func TestACopyComesBackAfterATakeover(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.AutoIDs(), testcluster.FeatureLevel(feature.Takeover))
	c.takeOverStateAndGroups()
	c.awaitLog(1, "a compacted log is whole again")
	c.expect(c.reader("table"), "before", "after")
}

// takeOverStateAndGroups writes "before" and "after" to the compacted topic "table", with an empty disk in between.
func (c takeoverCluster) takeOverStateAndGroups() {
	c.create("table", 1, 1, "cleanup.policy=compact")
	c.create("jobs", 1, 1)
	c.check(testshare.Configure(c.ctx, c.client(), "workers", "share.auto.offset.reset=earliest"))
	work := func(value string) {
		c.produce(c.client(), "table", value)
		c.produce(c.client(), "jobs", value)
		member := c.client(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("jobs"))
		c.expect(member, value)
		c.check(member.CommitUncommittedOffsets(c.ctx))
		member.Close()
		worker := c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		c.expect(worker, value)
		worker.MarkAcks(kgo.AckAccept)
		c.check(worker.FlushAcks(c.ctx))
		worker.Close()
	}
	work("before")
	c.StopAll(c.t)
	c.wipe(1)
	c.StartAll(c.t)
	c.awaitLeadersWithoutLoss()
	work("after")
}

func TestAStopWaitsForTheBucket(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t)
	c.create("events", 1, 1)
	c.BlockTails(t)
	c.produce(c.client(), "events", "late")
	stopped := make(chan error, 1)
	go func() { stopped <- c.Broker(1).TryStop() }()
	c.awaitLog(1, "the stop waits for the bucket")
	c.UnblockTails(t)
	c.check(<-stopped)

	c.wipe(1)
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), "late")
}

func TestAStopNamesWhatIsOnlyOnItsDisk(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Set("varve.shutdown.timeout.ms", "10000"))
	c.create("events", 1, 1)
	c.create("scratch", 1, 1, "remote.storage.enable=false")
	c.BlockTails(t)
	c.produce(c.client(), "events", "late")
	c.produce(c.client(), "scratch", "local")
	if err := c.Broker(1).TryStop(); !testcluster.IsDiskNeeded(err) || strings.Contains(err.Error(), "scratch") {
		t.Fatalf("the stop ended with %v", err)
	}
	c.awaitLog(1, `still needs this broker's disk","topic":"events","partition":0`)
	c.awaitLog(1, `kept out of the bucket needs this broker's disk","topic":"scratch"`)
	c.await(0, "partition WHERE final_offset IS NOT NULL")
}

func TestATakeoverGivesNoRecordUp(t *testing.T) {
	c := startTakeoverCluster(t)
	c.create("events", 1, 1)
	c.produce(c.client(), "events", "a", "b")
	c.StopAll(t)
	c.wipe(1)
	c.check(os.RemoveAll(filepath.Join(c.BucketDir(), "tail")))
	c.StartAll(t)
	c.awaitLog(1, "the bucket lacks records that it had stored")
	c.await(1, "partition WHERE leader = -1")

	_, err := kadm.NewClient(c.client()).ElectLeaders(c.ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"events": {0: {}}})
	c.check(err)
	c.await(1, "partition_loss WHERE first_offset = 0 AND end_offset = 2")
	c.produce(c.client(), "events", "c")
}

func TestABrokerThatReturnsLateRemovesWhatWasTakenOver(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Set("varve.takeover.after.ms", "0"))
	c.create("events", 1, 1)
	c.produce(c.client(), "events", "a")
	c.Add(t)
	c.Broker(1).Stop(t)
	c.awaitLeadersWithoutLoss()
	c.Broker(1).Start(t)
	c.expect(c.reader("events"), "a")
	c.Broker(1).Stop(t)
	if strays, _ := filepath.Glob(filepath.Join(c.LogDir(1), "*-stray")); len(strays) > 0 {
		t.Errorf("%v would fill the disk, and hold up erasures", strays)
	}
}

func TestAStopDuringTheStartDoesNotVouchForTheDisk(t *testing.T) {
	c := startTakeoverCluster(t)
	c.create("events", 1, 1)
	c.produce(c.client(), "events", "a")
	c.StopAll(t)
	set, err := configfile.SettingsInFile(c.ConfigFile(1))
	c.check(err)
	settings, err := config.NewBroker(set)
	c.check(err)
	stopped, stop := context.WithCancel(c.ctx)
	stop()
	for _, want := range []error{broker.ErrDiskNeeded, broker.ErrCanceled} {
		if _, err := broker.Start(stopped, broker.Config{Settings: settings}); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
		c.wipe(1)
	}
}

// The frozen broker stands for a machine that is gone, which nobody has noticed yet.
func TestNothingIsHandedToABrokerThatHasJustDied(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*takeoverTimeout) // also for building the binary
	defer cancel()
	c := takeoverCluster{testcluster.New(t, testcluster.Brokers(2)), t, ctx}
	c.create("events", 2, 2)
	c.produce(c.client(), "events", "a", "b")
	c.Broker(2).Pause(t)
	c.Broker(1).Stop(t)
	c.Broker(2).Kill(t)
	c.wipe(1, 2)
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), "a", "b")
}

func TestAFollowerThatLacksRecordsOfAcksOneDoesNotLeadNext(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Brokers(2), testcluster.Proxies(),
		testcluster.Set("varve.takeover.after.ms", "0"))
	c.create("events", 1, 2)
	c.produce(c.client(), "events", "replicated")
	leader := testpg.Count(t, c.DatabaseURL(), `SELECT leader FROM partition JOIN topic USING (topic_id)
		WHERE name = 'events'`)
	pastProxy := kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.Listener(leader).Target())
	})
	c.Listener(leader).Cut(testcluster.Silent)
	c.produce(c.client(pastProxy, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), "events", "late")
	c.Broker(leader).Stop(t)
	c.wipe(leader)
	c.Listener(leader).Cut(testcluster.Refused)

	c.awaitLeadersWithoutLoss()
	c.produce(c.client(), "events", "next", "last")
	c.expect(c.reader("events"), "replicated", "late", "next", "last")
}
