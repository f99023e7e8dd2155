//go:build e2e

package upgrade

import (
	"os"
	"path/filepath"
	"strings"

	"varve/internal/test/testcluster"
)

// golden is a log that Apache Kafka wrote, with committed and aborted transactions in small
// segments: testdata/golden/README.md.
const golden = "transactional"

// placeTransactions gives the cluster a partition with transactions. The first release accepts none
// from clients, but each opens logs that Kafka left, and keeps them as they are. The brokers are
// restarted for it, for a log is only read when they start.
func (c *cluster) placeTransactions(program string) {
	c.t.Helper()
	// Local timestamps do not let these segments go, for they lie in the future; their size does.
	size := "1"
	_, err := c.admin.CreateTopic(c.t.Context(), 1, brokers, map[string]*string{"local.retention.bytes": &size}, golden)
	c.must(err)
	c.StopAll(c.t)
	from := filepath.Join(testcluster.Root(c.t), "testdata", "golden", golden, golden+"-0")
	for id := 1; id <= brokers; id++ {
		to := filepath.Join(c.LogDir(id), golden+"-0")
		metadata, err := os.ReadFile(filepath.Join(to, "partition.metadata")) // has the topic's id
		c.must(err)
		c.must(os.RemoveAll(to))
		c.must(os.CopyFS(to, os.DirFS(from)))
		c.must(os.WriteFile(filepath.Join(to, "partition.metadata"), metadata, 0o644))
	}
	c.StartAll(c.t)
	c.awaitHealth(program)
	c.connect()
	c.awaitBucketOnly(golden)
}

// checkTransactions holds the state against what Kafka's log says, so that transactions are
// compared at all.
func (c *cluster) checkTransactions(s state) {
	c.t.Helper()
	aborted := 0
	markers := 0
	for what, is := range s {
		if !strings.HasPrefix(what, "record ") || !strings.HasSuffix(what, " of "+golden+"-0") {
			continue
		}
		if strings.HasSuffix(is, "control true") {
			markers++
		} else if _, committed := s["committed "+what]; !committed {
			aborted++
		}
	}
	if aborted == 0 || markers == 0 {
		c.t.Errorf("%d aborted records and %d markers are there: the placed log is not what is served", aborted,
			markers)
	}
}
