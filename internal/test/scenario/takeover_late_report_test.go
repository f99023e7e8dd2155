package scenario

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// Tail objects cannot carry compacted records, and segments no open transaction. So the stop has to learn what an
// earlier leader has shipped, even if that reports it after the election.
func TestAStopUsesALateReportOfTheLastLeader(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.ManualJobs(), testcluster.FeatureLevel(feature.Takeover))
	c.create("table", 1, 1, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	for range 8 {
		c.produce(c.client(), "table", "same")
		c.RunJobs(t, "tail", "compaction")
	}
	open := c.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(2*takeoverTimeout))
	c.check(open.BeginTransaction())
	c.produce(open, "table", "open")
	c.StopAll(t)

	sql := testpg.Connect(t, c.DatabaseURL())
	positions := testpg.Value[[]byte](t, sql, `SELECT positions FROM tail_stream`)
	sql.Exec(t, `UPDATE tail_stream SET positions = ''`)
	c.StartAll(t)
	c.produce(c.client(), "table", "later")
	c.RunJobs(t, "tail")
	sql.Exec(t, `UPDATE tail_stream SET positions = $1`, positions)
	c.check(c.Broker(1).TryStop())
}
