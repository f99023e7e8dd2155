package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestEverybodyNamesTheGapOfACopy: the only replica of a compacted topic has a damaged segment, and
// uploads pass it. Then Postgres and the disk are lost. Nobody takes the copy for a whole one.
func TestEverybodyNamesTheGapOfACopy(t *testing.T) {
	useProcesses(t)
	bucket := "file://" + t.TempDir()
	settings := func(url string) map[string]string {
		return map[string]string{"node.id": "1", "varve.metadata.url": url, "varve.bucket.url": bucket,
			"varve.backup.interval.ms": "100", "remote.log.manager.task.interval.ms": "100"}
	}
	p, addr, logDir := startBroker(t, settings(testpg.URL(t)))
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	refuses := func(want string, args ...string) {
		t.Helper()
		command := startProgram(t, append(args, "--config", filepath.Join(filepath.Dir(logDir), "varve.properties"))...)
		if err := command.end(t); err == nil || !strings.Contains(command.said(), want) {
			t.Errorf("%q ends with %v, and does not say %q:\n%s", args, err, want, command.said())
		}
	}

	set := map[string]*string{}
	for name, value := range map[string]string{"cleanup.policy": "compact", "segment.bytes": "1048576",
		"varve.upload.max.age.ms": "100", "min.compaction.lag.ms": "3600000", "remote.log.copy.disable": "true"} {
		set[name] = &value
	}
	must(admin.CreateTopic(t.Context(), 1, 1, set, "flights"))
	for i := range 3 { // two of these do not fit into one segment
		must(client.ProduceSync(t.Context(), kgo.KeyStringRecord("key", large(i))).First())
	}

	file, err := os.OpenFile(filepath.Join(logDir, "flights-0", "00000000000000000001.log"), os.O_WRONLY, 0)
	must(nil, err)
	must(file.WriteAt([]byte("rotten"), 1000))
	must(nil, file.Close())
	upload := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "remote.log.copy.disable"}}
	must(admin.AlterTopicConfigs(t.Context(), upload, "flights"))
	p.await(t, "the copy of a compacted log has skipped records")

	refuses("1 to 1", "tier", "verify", "flights")
	refuses("the copy in the bucket lacks offsets 1 to 1", "topic", "fork", "flights", "forked")
	awaitBackup(t, p)
	must(nil, p.cmd.Process.Kill())

	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", bucket, "--url", fresh, "--disks-lost")
	err = restore.end(t)
	if said := restore.said(); err != nil || !strings.Contains(said, "offsets 1 to 1 are not in the bucket") ||
		!strings.Contains(said, "deleted keys may return") {
		t.Fatalf("%v\n%s", err, said)
	}
	p, _, _ = startBroker(t, settings(fresh))
	p.await(t, "a compacted log has begun anew from a copy with a gap")
}
