package cli

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TestATrimOfATopicWithoutUploadsIsUndone: somebody deletes the records of a topic that is kept out
// of the bucket. They outlast a restart, and an erasure reaches them. They come back once the
// operator has run the command that the restore names.
func TestATrimOfATopicWithoutUploadsIsUndone(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 1, map[string]*string{"remote.storage.enable": new("false")})
	o := &operator{t, r.brokers[0], r.addr, r.config(0), kadm.NewClient(r.client)}

	// The disk of the test may be more than half full.
	restart := func(settings string) {
		t.Helper()
		old, err := os.ReadFile(o.config)
		err = errors.Join(err, o.broker.cmd.Process.Signal(syscall.SIGTERM), o.broker.end(t),
			os.WriteFile(o.config, append(old, settings...), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		o.broker, _ = startConfigured(t, o.config)
	}
	restart("varve.undelete.disk.max.percent=100\nvarve.log.dir.free.min.bytes=0\n" +
		"log.retention.check.interval.ms=50\n")

	r.produce(r.client, "first", forgotten, "last")
	o.deleteRecords(3)
	const kept = `varve_tier_local_restorable_bytes [1-9]`
	o.awaitMetric(kept)
	restart("")
	o.awaitMetric(kept)
	eventually(t, func() error {
		return o.try(`LEADERS' DISKS\nflights +\S+Z +1 +0\.0\n`, "topic", "deleted")
	})
	r.produce(r.client, "later")
	r.expectRecords("flights", "3:later")

	if holders := r.holders(); len(holders) != 1 || !strings.HasPrefix(holders[0], r.logDirs[0]) {
		t.Fatalf("the key is in %q, want one file of the broker", holders)
	}
	r.expect(true, "erase flights --key "+forgotten)
	if holders := r.holders(); len(holders) > 0 {
		t.Fatalf("the key is still in %q", holders)
	}

	o.run(`only on the brokers' disks.*\nnothing was changed`, "topic", "restore", "flights", "--records", "--dry-run")
	said := r.expect(false, "restore flights --records --as back", "only on the brokers' disks")
	step := regexp.MustCompile(`: varve (topic alter-config .*)`).FindStringSubmatch(said)
	if step == nil {
		t.Fatalf("no command in %s", said)
	}
	if said, err := varveSays(t, append(strings.Fields(step[1]), "--brokers", r.addr)...); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	o.run(`0 +3 +0 to 2 .*DeleteRecords\n`, "topic", "restore", "flights", "--records", "--as", "back")
	r.expectRecords("back", "0:first", "2:last")
	o.awaitMetric(`varve_tier_local_restorable_bytes 0`)
}
