package testcluster

import (
	"errors"
	"testing"
	"time"
)

// AwaitBackup waits for a backup of the metadata that begins after the call. All brokers have to run.
func (c *Cluster) AwaitBackup(t testing.TB) {
	t.Helper()
	began := float64(time.Now().UnixMilli()) / 1000
	Eventually(t, time.Minute, func() error {
		for _, b := range c.Brokers() {
			if b.Metric(t, "varve_backup_timestamp_seconds") > began {
				return nil
			}
		}
		return errors.New("no new backup")
	})
}
