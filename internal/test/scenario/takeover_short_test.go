package scenario

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

func TestADeadLeaderWithoutFollowersIsNoticedBeforeItsSessionEnds(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Brokers(2), testcluster.Proxies(),
		testcluster.Set("broker.session.timeout.ms", "3600000"))
	c.create("events", 2, 1, "varve.replication.path=bucket")
	c.produce(c.client(), "events", "a", "b")
	c.await(2, "partition WHERE bucket_in_sync")

	c.Listener(2).Cut(testcluster.Silent)
	c.Metadata(2).Cut(testcluster.Silent)
	c.await(0, "partition WHERE leader <> 1 OR recovery = 1")
	c.Listener(2).Heal()
	c.Metadata(2).Heal()
	c.expect(c.reader("events"), "a", "b")
}

func TestRemovedRecordsOutlastAStopAndTheDisk(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Set("log.retention.check.interval.ms", "100"))
	c.create("events", 1, 1, "varve.replication.path=bucket") // so the tail has all that is acknowledged
	client := c.client()
	c.produce(client, "events", "a", "b", "c")
	var removed kadm.Offsets
	removed.AddOffset("events", 0, 2, -1)
	_, err := kadm.NewClient(client).DeleteRecords(c.ctx, removed)
	c.check(err)

	c.StopAll(t)
	c.wipe(1)
	c.await(0, "remote_segment")
	c.StartAll(t)
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), "c")
	c.await(1, "remote_segment WHERE base_offset = 0 AND end_offset = 3")
}
