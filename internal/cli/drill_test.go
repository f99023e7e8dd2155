package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestABrokerTriesRestores: drills find nothing wrong, until an object is deleted in the bucket.
// The operator's own drill names it. The broker stops, and leaves nothing of its drills in the
// database.
func TestABrokerTriesRestores(t *testing.T) {
	useProcesses(t)
	bucket := t.TempDir()
	url := testpg.URL(t)
	p, addr, _ := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + bucket, "remote.log.manager.task.interval.ms": "100",
		"varve.backup.interval.ms": "100", "varve.backup.drill.interval.ms": "100", "log.segment.bytes": "1048576"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 3 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, 2)
	p.await(t, "a drill of the restore found nothing wrong")

	objects, err := filepath.Glob(filepath.Join(bucket, "*", "*", "0", "*.log"))
	if err != nil || len(objects) != 2 {
		t.Fatal(err, objects)
	}
	if err := os.Remove(objects[0]); err != nil {
		t.Fatal(err)
	}
	p.await(t, "a restore would lack something")
	command := startProgram(t, "restore", "--drill", "--url", url, "--bucket", "file://"+bucket)
	if err := command.end(t); err == nil || !strings.Contains(command.said(), "is not in the bucket") {
		t.Errorf("%v\n%s", err, command.said())
	}

	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.end(t); err != nil {
		t.Errorf("%v\n%s", err, p.said())
	}
	if n := testpg.Count(t, url, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'varve%'`); n != 0 {
		t.Errorf("%d schemas are left behind\n%s", n, p.said())
	}
}
