package cli

import (
	"testing"

	"varve/internal/test/testpg"
)

// forkBetweenBatches starts a cluster whose topic check is a fork of the first two batches of
// flights. The third one is in the same object, and has the key that tests erase.
func forkBetweenBatches(t *testing.T) *erasureRig {
	t.Helper()
	r := startErasureRig(t, 1, nil)
	for _, key := range []string{"a", "b", forgotten} {
		r.produce(r.client, key)
	}
	r.expect(true, "fork flights check --offset 0:2")
	if n := countLogs(t, r.bucket); n != 1 {
		t.Fatalf("the bucket has %d segments, want only that of the original", n)
	}
	r.expectRecords("check", "0:a", "1:b")
	return r
}

// TestAForkWithoutObjectsIsRestored: a fork has written nothing to the bucket, and Postgres and the
// disk are lost. It comes back with its records, and with none behind its cut.
func TestAForkWithoutObjectsIsRestored(t *testing.T) {
	useProcesses(t)
	r := forkBetweenBatches(t)
	awaitBackup(t, r.brokers[0])
	if err := r.brokers[0].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = r.brokers[0].end(t)

	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", "file://"+r.bucket, "--url", fresh, "--disks-lost")
	if err := restore.end(t); err != nil {
		t.Fatalf("%v\n%s", err, restore.said())
	}
	_, r.addr, _ = startBroker(t, r.settings(1, fresh))
	r.expectRecords("check", "0:a", "1:b")
}

// TestEraseBehindTheCutOfAFork: the fork does not have the key, but keeps an object that has it.
// The erasure in the original says so. That in the fork leaves nothing of the key, and all else.
func TestEraseBehindTheCutOfAFork(t *testing.T) {
	useProcesses(t)
	r := forkBetweenBatches(t)
	r.expect(false, "erase flights --key "+forgotten, "stay for topic check", "NOT COMPLETE")
	r.expect(true, "erase check --key "+forgotten)
	r.expectRecords("check", "0:a", "1:b")
	if left := r.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}
}
