package scenario

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/broker"
	"varve/internal/bucket/cost"
	"varve/internal/test/testcli"
)

// costOfFlights stops the broker, which saves its counts, and returns the topic's row in the report.
func (c *tieredCluster) costOfFlights() cost.Row {
	c.t.Helper()
	c.brokers[0].Stop(c.t)
	var report cost.Report
	check(c.t, testcli.PrintsJSON(c.t, &report, words("tier cost flights --config", c.config)...))
	return report.Rows[0]
}

// TestTierCostShowsDownloadsForEachByteServed: the bucket compresses a topic manyfold, which must not hide that a
// broker downloads a whole chunk to serve half of it.
func TestTierCostShowsDownloadsForEachByteServed(t *testing.T) {
	t.Parallel()
	c := startTiered(t)
	c.create("local.retention.ms=1", "compression.type=uncompressed")
	for range 2 {
		c.write(c.client, kgo.StringRecord(strings.Repeat("flight ", 10_000)))
	}
	c.expect(true, "fork flights copy --offset 0:2") // which uploads the records
	awaitOffset(t, c.client, earliestLocal, 2)
	if row := c.costOfFlights(); row.Replay != nil {
		t.Fatalf("before any read: %+v", row.Replay)
	}

	check(t, os.RemoveAll(filepath.Join(c.logDirs[0], broker.CacheDir)))
	c.start(0)
	mustSay(t, "flight", words("topic consume flights -o 1:2 --brokers", c.addr)...)
	row := c.costOfFlights()
	if row.Replay == nil || row.Replay.FormatRatio() != "2.00" || row.Requests.ReadBytes > row.Replay.ServedBytes {
		t.Fatalf("after a read of half the chunk: %+v, with the requests %+v", row.Replay, row.Requests)
	}
}
