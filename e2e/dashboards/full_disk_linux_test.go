//go:build e2e

package dashboards

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

func TestAlertsForAFullDisk(t *testing.T) {
	longAndParallel(t)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=256m"); err != nil {
		t.Skipf("NOT TESTED: mounting a tmpfs needs root: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
	m := startMonitored(t, 1, testcluster.Set("log.dirs", filepath.Join(disk, "log")))
	m.awaitSilent("VarveDisk.*")

	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 256<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	value := make([]byte, 900<<10)
	_, _ = rand.Read(value) // never fails
	producer := m.client()
	for range 50 {
		producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: value}, nil)
	}
	m.awaitFiring("VarveDiskNearlyFull")
	m.awaitFiring("VarveDiskFull")
	must(t, os.Remove(filler))
	m.awaitSilent("VarveDiskFull")
}
