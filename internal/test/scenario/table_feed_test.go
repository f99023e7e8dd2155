package scenario

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
	"varve/internal/table"
	"varve/internal/table/feed"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/tiering"
)

const segmentPerRecord = "internal.segment.bytes=1000"

func TestTransactionsAndLeaderChanges(t *testing.T) {
	t.Parallel()
	c := startFeedCluster(t, testpg.URL(t), 6, 3)
	plain, aborted, open := c.client(), c.begin("aborted"), c.begin("open")
	for p, key := range strings.Fields("a b c d e f") {
		c.produce(plain, int32(p), key)
	}
	c.produce(aborted, 0, "x")
	c.check(aborted.EndTransaction(t.Context(), kgo.TryAbort))
	c.awaitStable(3)
	c.produce(open, 0, "g")
	c.produce(plain, 0, "h")
	before := c.want("a b c d e f", table.CauseTransaction)
	if before.Files != 3 || before.Lag != 2 {
		t.Errorf("%d files and a lag of %d, want one file per broker and 2", before.Files, before.Lag)
	}
	if idle := c.want("a b c d e f", table.CauseTransaction); idle.Revision != before.Revision {
		t.Error("an idle table was written to")
	}

	c.Broker(int(c.partition().Leader)).Stop(t)
	c.check(open.EndTransaction(t.Context(), kgo.TryCommit))
	c.awaitStable(6)
	if after := c.want("a b c d e f g h", ""); after.Fence != before.Fence {
		t.Error("a clean election has discarded files")
	}
}

func TestHistoryInTheBucket(t *testing.T) {
	t.Parallel()
	c := startFeedCluster(t, testpg.URL(t), 1, 1, segmentPerRecord, "local.retention.bytes=0")
	plain, early, late := c.client(), c.begin("early"), c.begin("late")
	c.produce(plain, 0, "a")
	c.produce(early, 0, "x")
	c.produce(plain, 0, "b")
	c.check(early.EndTransaction(t.Context(), kgo.TryAbort)) // in a later segment
	c.awaitStable(4)
	c.produce(late, 0, "y")
	c.produce(plain, 0, "c")
	c.produce(plain, 0, "d")
	c.check(late.EndTransaction(t.Context(), kgo.TryAbort)) // stays local
	c.awaitStable(8)
	c.trim()
	status := c.want("a b c d", "")

	// The piece's converter is a matter of the table's id.
	for leader := c.partition().Leader; ; {
		im, err := c.store.Load(t.Context(), nil)
		c.check(err)
		if table.Owner(table.Workers(im), status.ID, 0, 0) != leader {
			break
		}
		c.check(c.Store.Drop(t.Context(), status.Table))
		status = c.want("a b c d", "")
	}

	rows, err := c.store.LiveSegments(t.Context(), c.partition().TopicPartition, 0, 1)
	c.check(err)
	object := c.path("bucket/", tiering.LogKey(&rows[0]))
	c.check(os.Rename(object, c.path("away")))
	c.check(c.Store.Reset(t.Context(), status.Table, 0))
	if gaps := c.want("b c d", table.CauseGap).Gaps; !slices.Equal(gaps, []table.Range{{End: 1}}) {
		t.Errorf("gaps %v", gaps)
	}
	c.check(os.Rename(c.path("away"), object))
	c.want("a b c d", "")
}

func TestNewRecordsPassABacklog(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	c := startFeedCluster(t, testpg.URL(t), 1, 1)
	client := c.client()
	c.produce(client, 0, strings.Repeat("old ", 5000)+"new")
	var start kadm.Offsets
	start.AddOffset(feedTopic, 0, 7, -1) // inside a batch
	_, err := kadm.NewClient(client).DeleteRecords(t.Context(), start)
	c.check(err)

	c.createTable()
	c.run(feed.FreshJob, "table-commit")
	if keys := c.keys(); !slices.Contains(keys, "new") || len(keys) > 2000 || c.status().Cause != table.CauseHistory {
		t.Errorf("%d rows without the history job, cause %q", len(keys), c.status().Cause)
	}
	c.want("new"+strings.Repeat(" old", 4993), "")
}

func TestCompactedTopic(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	c := startFeedCluster(t, testpg.URL(t), 1, 1, segmentPerRecord, "cleanup.policy=compact")
	client := c.client()
	for key := range strings.FieldsSeq("a a b a c") {
		c.produce(client, 0, key)
	}
	c.Compact(t) // it waits for the table
	status := c.want("a a a b c", "")

	testwait.Until(t, time.Minute, "compaction", func() bool {
		c.Compact(t)
		return c.firstKey() == "b"
	})
	c.check(c.Store.Reset(t.Context(), status.Table, 0))
	c.want("a b c", "")
}

// firstKey returns the key of the first record that a consumer gets.
func (c *feedCluster) firstKey() string {
	consumer := c.client(kgo.ConsumeTopics(feedTopic))
	defer consumer.Close()
	fetches := consumer.PollRecords(c.t.Context(), 1)
	c.check(fetches.Err())
	return string(fetches.Records()[0].Key)
}

func TestUncleanElection(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	c := startFeedCluster(t, testpg.URL(t), 1, 2, "unclean.leader.election.enable=true")
	plain, cut := c.client(), c.begin("cut")
	c.produce(plain, 0, "a")
	c.want("a", "")
	c.produce(cut, 0, "b")
	replicas := c.partition().Replicas
	leader, follower := int(replicas[0]), int(replicas[1])
	c.Broker(follower).Stop(t)
	c.BlockTails(t) // or the election would lose nothing
	c.check(cut.EndTransaction(t.Context(), kgo.TryCommit))
	c.awaitStable(3)
	c.produce(plain, 0, "lost")
	c.want("a b lost", "")

	c.Broker(leader).StopInOutage(t)
	c.UnblockTails(t)
	c.Broker(follower).Start(t)
	c.produce(c.client(), 0, "c d e") // at the same offsets

	// The transaction has lost its marker. It hangs, unless a coordinator that has taken over ends it.
	admin := kadm.NewClient(c.client())
	c.check(testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		c.Update(t, c.running()...)
		keys := c.keys()
		if listed, _ := admin.ListCommittedOffsets(t.Context(), feedTopic); listed[feedTopic][0].Offset >= 6 {
			return nil
		} else if listed[feedTopic][0].Offset == 1 && !slices.Equal(keys, []string{"a"}) {
			t.Fatalf("the table has %q while the transaction hangs", keys)
		}
		return kafkaops.AbortHanging(t.Context(), admin, kafkaops.PartitionName{Topic: feedTopic}, 1)
	}))
	consumer := c.client(kgo.ConsumeTopics(feedTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var consumed []string
	for !slices.Contains(consumed, "e") {
		fetches := consumer.PollFetches(t.Context())
		c.check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { consumed = append(consumed, string(r.Key)) })
	}
	t.Log("consumed:", consumed)
	if status := c.want(strings.Join(consumed, " "), ""); len(status.SetAside) != 1 {
		t.Errorf("set aside: %v", status.SetAside)
	}
}

func TestOutages(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	server := testpg.Server(t)
	c := startFeedCluster(t, server.URL(), 1, 3)
	client := c.client()
	c.produce(client, 0, "a")
	c.want("a", "")

	c.check(os.Rename(c.path("bucket/tables"), c.path("away")))
	c.check(os.WriteFile(c.path("bucket/tables"), nil, 0o600))
	c.produce(client, 0, "b")
	if failed, s := c.run(feed.FreshJob), c.status(); failed != 1 || s.Cause != feed.CauseBucket || len(s.Errors) != 1 {
		t.Errorf("%d runs failed, cause %q, errors %v", failed, s.Cause, s.Errors)
	}
	c.check(os.Remove(c.path("bucket/tables")))
	c.check(os.Rename(c.path("away"), c.path("bucket/tables")))
	if s := c.want("a b", ""); len(s.Errors) > 0 {
		t.Error(s.Errors)
	}

	leader := c.Broker(int(c.partition().Leader)).Jobs
	server.Stop()
	c.produce(client, 0, "c")
	if leader.RunOnce(feed.FreshJob) == nil {
		t.Error("success without Postgres")
	}
	server.Start()
	testwait.Until(t, time.Minute, "Postgres", func() bool { return leader.RunOnce(feed.FreshJob) == nil })
	c.want("a b c", "")
}
