package scenario

import (
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const lostFromMetric = `varve_replica_lost_from_offset{partition="0",topic="flights"}`

// awaitLossShown waits until both ways of asking for health, the console and the gauge show a loss of flights-0.
func (c *tieredCluster) awaitLossShown(text string, offset float64) {
	c.t.Helper()
	c.awaitVerdict("cluster health", 1, "HEALTHY false", "LOSS flights-0 "+text, "SAFE-TO-STOP true")
	c.refuses("cluster status", "flights-0 "+text, "not healthy")
	c.awaitHTTP(0, "/console/cluster", http.StatusOK, text)
	c.awaitHTTP(0, "/console/topics/flights/why", http.StatusOK, "varve tier accept-loss flights")
	c.awaitMetric(lostFromMetric, func(v float64) bool { return v == offset })
}

func (c *tieredCluster) awaitNoLossShown() {
	c.t.Helper()
	c.awaitVerdict("cluster health", 0, "LOSSES ok")
	eventually(c.t, func() error {
		if strings.Contains(c.built.Broker(1).Metrics(c.t), lostFromMetric) {
			return errors.New("the gauge still shows a loss")
		}
		return nil
	})
}

func TestAKnownLossShowsUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	c := startKillable(t, fastTails, "varve.console.local.enable=true")
	c.create("unclean.leader.election.enable=true")
	c.produce(c.client, "a", "b")
	c.awaitTail(2)
	c.awaitNoLossShown()
	c.blockTails()
	c.produce(c.client, "lost")
	c.lose()
	check(t, os.RemoveAll(c.logDirs[0]))
	c.start(0)

	const text = "may have lost records from offset 2 on"
	c.awaitLossShown(text, 2)
	c.awaitVerdict("cluster status --json", 1, `"endOffset": null`, `"cause": "unclean election"`)
	c.says("tier accept-loss flights --dry-run", text, "nothing was changed")
	c.brokers[0].Stop(t)
	c.start(0)
	c.awaitLossShown(text, 2)

	// As after a failover to a standby that lacks the row.
	c.sql.Exec(t, `DELETE FROM partition_loss`)
	c.set("flights", "retention.ms=-1")
	c.awaitLossShown(text, 2)

	c.deleteTopic("flights")
	c.awaitNoLossShown()
	c.says("topic restore flights")
	c.awaitLossShown(text, 2)

	why := c.awaitHTTP(0, "/console/topics/flights/why", http.StatusOK, text)
	c.says(strings.Join(testcli.Advice(t, why, "tier accept-loss"), " "), text, "the loss is accepted")
	c.awaitNoLossShown()
	c.says("tier accept-loss --all", "no loss is known")
}

func TestAKnownLossOfTheOnlyDisk(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, "varve.console.local.enable=true")
	c.create("remote.storage.enable=false")
	c.produce(c.client, "a", "b")
	c.brokers[0].Stop(t)
	check(t, os.Truncate(c.file(0, 0), 0))
	c.start(0)
	c.awaitLossShown("lost offsets 0 to 1, and perhaps later ones", 0)

	testcli.RunAdvice(t, c.refuses("cluster status"), "tier accept-loss", "--config", c.config)
	c.awaitNoLossShown()
}

// Scripts wait for health before they accept a restore.
func TestAKnownLossOfARestoreIsAcceptedWithIt(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startWithSegments(t, 1)
	c.restore(testpg.URL(t))
	said := c.awaitVerdict("cluster health", 0, "LOSSES warning",
		`flights-0 may have lost records from offset 1 on \(restore`)
	c.awaitMetric(lostFromMetric, isPositive)
	testcli.RunAdvice(t, said, "restore accept", "--config", c.config)
	c.awaitNoLossShown()
}

func TestAKnownLossBehindACLs(t *testing.T) {
	t.Parallel()
	r := startAPIRig(t, nil)
	r.fill("wages", 1, threeRecords()...)
	im, err := r.store.Snapshot(t.Context())
	check(t, err)
	p := im.ByName["wages"].Partitions[0]
	check(t, r.store.RecordShortLog(t.Context(), p.TopicPartition, p.Leader, p.LeaderEpoch, 3, 5, nil))

	const accept = "tier accept-loss --all"
	mustSay(t, "no loss is known", r.as("alice", accept)...)
	r.allow(kmsg.ACLOperationDescribe, admin.TopicResource("wages"))
	r.needs(accept, kmsg.ACLOperationDelete, admin.TopicResource("wages"))
	mustSay(t, "wages: partition 0 lost offsets 3 to 4", r.as("alice", accept)...)
	r.awaitAudit(`"User:alice".*the loss of offsets from 3 of partition 0`)
	mustSay(t, "no loss is known", r.as("alice", accept)...)
}
