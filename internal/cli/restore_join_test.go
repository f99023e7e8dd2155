package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/backup"
	"varve/internal/buckets"
	"varve/internal/logging"
	"varve/internal/test/testpg"
	"varve/metadata/postgres"
)

// runRestore runs varve restore, and returns what it prints.
func runRestore(t *testing.T, bucket, url string, flags ...string) (string, error) {
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{"restore", "--wait=0", "--bucket", "file://" + bucket, "--url", url}, flags...))
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

// oldCopy returns a database as it is in the newest backup of now, loaded some hours later.
func oldCopy(t *testing.T, dir string) (url string) {
	t.Helper()
	url = testpg.EmptyURL(t)
	bucket, err := buckets.Open(t.Context(), "file://"+dir)
	if err == nil {
		_, err = backup.Rebuild(t.Context(), bucket, postgres.Refill{URL: url}, time.Time{}, logging.NewStderr())
	}
	if err != nil {
		t.Fatal(err)
	}
	testpg.Exec(t, url, `UPDATE broker_lease SET expires_at = expires_at - interval '3 hours'`)
	return url
}

// TestAnOldCopyOfPostgresIsJoined: an operator has a copy of the database from before any record
// was written. It gets the later offsets from the bucket's backups, and the segments also if the
// bucket has no backups. The command says what is missing, of each partition and group.
func TestAnOldCopyOfPostgresIsJoined(t *testing.T) {
	useProcesses(t)
	const records = 5
	bucket := t.TempDir()
	settings := map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + bucket, "varve.backup.interval.ms": "100",
		"remote.log.manager.task.interval.ms": "100"}
	p, addr, _ := startBroker(t, settings)
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	o := &operator{t: t, admin: kadm.NewClient(client)}
	small := "1048576"
	_, err := o.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"segment.bytes": &small}, "flights")
	if err != nil {
		t.Fatal(err)
	}
	o.commit(0)
	awaitBackup(t, p)
	first := oldCopy(t, bucket)
	second := oldCopy(t, bucket)

	for i := range records {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	o.commit(1)
	awaitTiered(t, client, records-1)
	awaitBackup(t, p)

	refused := func(bucket, url, want string) {
		t.Helper()
		if _, err := runRestore(t, bucket, url, "--join"); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("%v, want %q", err, want)
		}
	}
	refused(bucket, settings["varve.metadata.url"], "1 brokers use this database")
	refused(bucket, testpg.EmptyURL(t), "has no cluster")
	refused(t.TempDir(), first, "and the bucket is not")
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = p.end(t)

	joined := func(url, want string, offset int) {
		t.Helper()
		said, err := runRestore(t, bucket, url, "--join", "--disks-lost")
		if err != nil || !regexp.MustCompile(want).MatchString(said) {
			t.Fatalf("%v\n%s\nwant %s", err, said, want)
		}
		if at := testpg.Count(t, url, `SELECT off FROM grp_offset`); int(at) != offset {
			t.Errorf("the group is at %d, want %d", at, offset)
		}
	}
	lost, _ := filepath.Glob(filepath.Join(bucket, "*", "*", "0", "00000000000000000002-*.log"))
	if len(lost) != 1 || os.Remove(lost[0]) != nil {
		t.Fatalf("the segment of offset 2 is in %q", lost)
	}
	joined(first, `from the bucket: the database was of (?s:.*)flights-0: offsets 2 to 2 are not in the bucket\n`+
		`  group "billing" had not read(?s:.*)flights +0 +0 to 3 +records from offset 4 on`, 1)

	if err := os.RemoveAll(filepath.Join(bucket, "backup")); err != nil {
		t.Fatal(err)
	}
	joined(second, `the database keeps it.*\n3 segments were uploaded after that(?s:.*)offsets 2 to 2 are not`, 0)

	settings["varve.metadata.url"] = second
	_, addr, _ = startBroker(t, settings)
	fetches := newClient(t, addr, kgo.ConsumeTopics("flights"), kgo.ConsumerGroup("billing")).PollFetches(t.Context())
	if err := fetches.Err(); err != nil || string(fetches.Records()[0].Value) != large(0) {
		t.Errorf("the group does not go on with the first record: %v", err)
	}
}
