package scenario

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// TestOneDamagedDiskKeepsRecordsOfOthers: all brokers are killed at once. One of the three disks
// does not give back what was acknowledged: here one bit is wrong, but a disk that ignored a flush
// looks the same. The broker with that disk is the first one that is back.
func TestOneDamagedDiskKeepsRecordsOfOthers(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const records = 100
	c := startKillable(t, "varve.bucket.url=", "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500",
		"replica.high.watermark.checkpoint.interval.ms=100").addBroker().addBroker()
	c.create("min.insync.replicas=2")
	value := func(i int) string { return fmt.Sprint("record ", i) }
	c.fill(value, 0, records)

	// The broker notices the loss by the high watermark that it has saved.
	testwait.Until(t, processTime, "the high watermark on the disk", func() bool {
		saved, err := os.ReadFile(filepath.Join(c.logDirs[0], "replication-offset-checkpoint"))
		return err == nil && strings.Contains(string(saved), fmt.Sprintf("flights 0 %d\n", records))
	})
	c.lose()
	log, err := os.ReadFile(c.file(0, 0))
	check(t, err)
	log[bytes.Index(log, []byte("record 40"))] ^= 1
	check(t, os.WriteFile(c.file(0, 0), log, 0o600))
	for i := range 2 { // as after a checkpoint: else the journal repairs the bit
		check(t, os.RemoveAll(filepath.Join(c.logDirs[0], fmt.Sprint("varve-journal-", i))))
	}

	damaged := testcli.StartProgram(t, "broker", "--config", c.config)
	damaged.Await(t, "does not give back what was acknowledged")
	c.start(1)
	c.start(2)
	c.fill(value, records, records+1)
	c.wantOffsets("flights", value, offsetsIn(0, records+1))
}
