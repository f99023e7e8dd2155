package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/verify"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// TestTierVerify: every segment in the bucket is sound. Then one object rots, and another one is
// deleted by somebody: the command names both, and the offsets that they held. It reads what was
// sound no second time. The next broker to lead has the records on its disk, and brings both back.
func TestTierVerify(t *testing.T) {
	useProcesses(t)
	const records = 5
	bucket := t.TempDir()
	url := testpg.URL(t)
	broker, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + bucket, "remote.log.manager.task.interval.ms": "100",
		"varve.backup.interval.ms": "100"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	small := "1048576"
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"segment.bytes": &small},
		"flights"); err != nil {
		t.Fatal(err)
	}
	for i := range records {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, records-1)

	t.Setenv("VARVE_BUCKET_URL", "file://"+bucket)
	report := filepath.Join(t.TempDir(), "report")
	runVerify := func(args ...string) (said string, err error) {
		t.Helper()
		p := startProgram(t, append([]string{"tier", "verify", "flights", "--url", url}, args...)...)
		err = p.end(t)
		return p.said(), err
	}
	if said, err := runVerify("--report", report); err != nil || !strings.Contains(said, "verified 4 segments") {
		t.Fatalf("%v\n%s", err, said)
	}

	explain := startProgram(t, "tier", "explain", "flights", "--url", url)
	if err := explain.end(t); err != nil || !strings.Contains(explain.said(), "0 to 3 in 4 segments  0 to 0") {
		t.Errorf("%v\n%s", err, explain.said())
	}

	// A restore that is only tried finds the same.
	awaitBackup(t, broker)
	drill := startProgram(t, "restore", "--drill", "--url", url)
	if err := drill.end(t); err != nil || !strings.Contains(drill.said(), "1 segments were read as a sample") {
		t.Errorf("%v\n%s", err, drill.said())
	}
	if n := testpg.Count(t, url, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'varve%'`); n != 0 {
		t.Errorf("%d schemas are left behind", n)
	}

	// Nobody uploads or deletes anything from here on.
	_ = broker.cmd.Process.Signal(syscall.SIGTERM)
	if err := broker.end(t); err != nil {
		t.Fatal(err)
	}
	unknownObjects(t, bucket, url)

	objects := segmentFiles(t, bucket)
	buckettest.Rot(t, objects[1])
	if err := os.Remove(objects[2]); err != nil {
		t.Fatal(err)
	}
	said, err := runVerify()
	if err == nil || !strings.Contains(said, "flights-0, offsets 1 to 1: ") ||
		!strings.Contains(said, "flights-0, offsets 2 to 2: ") || !strings.Contains(said, "2 problems") ||
		strings.Count(said, "(the leader replaces it if a replica has the records)") != 2 {
		t.Errorf("%v\n%s", err, said)
	}

	var found verify.Summary
	err = printsJSON(t, &found, "tier", "verify", "flights", "--url", url)
	if err == nil || found.Segments != 4 || len(found.Problems) != 2 || found.Problems[0].FirstOffset != 1 {
		t.Errorf("as JSON: %+v: %v", found, err)
	}
	if said, err := runVerify("--report", report); err != nil || !strings.Contains(said, "verified 0 segments") {
		t.Errorf("what an earlier run has read: %v\n%s", err, said)
	}

	startProgram(t, "broker", "--config", filepath.Join(filepath.Dir(logDir), "varve.properties")).await(t, "ready ")
	eventually(t, func() error {
		said, err := runVerify()
		if err != nil || !strings.Contains(said, " 0 problems") {
			return fmt.Errorf("%v\n%s", err, said)
		}
		return nil
	})
}

// unknownObjects: Postgres takes the last of four segments for deleted, and somebody has put a file
// into the bucket. The command names what is there, and only that: neither an upload that is under
// way, nor files of today, nor backups and the owner's mark, however old they are.
func unknownObjects(t *testing.T, bucket, url string) {
	t.Helper()
	runVerify := func(want string, args ...string) (said string) {
		t.Helper()
		p := startProgram(t, append([]string{"tier", "verify", "--url", url}, args...)...)
		if err := p.end(t); err != nil || !regexp.MustCompile(want).MatchString(p.said()) {
			t.Errorf("%v, want %s in\n%s", err, want, p.said())
		}
		return p.said()
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write(bucket+"/two\nlines", "12345")
	yesterday := time.Now().Add(-24 * time.Hour)
	var segments []string
	err := filepath.WalkDir(bucket, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".log") {
			segments = append(segments, strings.TrimSuffix(path, ".log"))
		}
		return errors.Join(err, os.Chtimes(path, yesterday, yesterday))
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range verify.PageSize { // a page of the listing, before all others
		write(fmt.Sprintf("%s/0-fresh-%d", bucket, i), "")
	}
	testpg.Exec(t, url, `UPDATE remote_segment SET state = CASE base_offset WHEN 2 THEN 0 WHEN 3 THEN 3 ELSE 1 END`)

	// An earlier version has read the first segment.
	report := filepath.Join(t.TempDir(), "report")
	id := segments[0][len(segments[0])-len(uuid.Nil.String()):]
	write(report, `{"topic":"flights","partition":0,"first_offset":0,"end_offset":1,"segment":"`+id+
		`","object":"a.log","bytes":9,"checked_at":"2026-01-02T03:04:05Z"}`+"\n")

	said := runVerify(`verified 1 segments .* 0 problems, 3 unknown objects with 0\.7 MB\n`, "--report", report)
	for _, want := range []string{`/0+3-0+4-\S+\.idx", \d+ bytes, 24h0m\d+s old: flights-0, offsets 3 to 3`,
		`/0+3-0+4-\S+\.log", \d+ bytes, 24h0m\d+s old: flights-0, offsets 3 to 3`,
		`"two\\nlines", 5 bytes, 24h0m\d+s old: no object of Varve`} {
		if !regexp.MustCompile(`(?m)^unknown object .*` + want + `$`).MatchString(said) {
			t.Errorf("no %s in\n%s", want, said)
		}
	}
	if lines, err := os.ReadFile(report); err != nil || strings.Count(string(lines), `"unknown":true`) != 3 {
		t.Errorf("%v\n%s", err, lines)
	}

	// Without its index, a segment has only the topic's id, which is in its key.
	index := segments[3] + ".idx"
	if err := os.Rename(index, index+".old"); err != nil {
		t.Fatal(err)
	}
	runVerify(`(?s)\.idx\.old".* no object of Varve\n.* old: [0-9a-f-]{36}-0, offsets 3 to 3\n.* 2 unknown`, "flights")
	if err := os.Rename(index+".old", index); err != nil {
		t.Fatal(err)
	}

	// That the objects were named does not mean that they were read.
	testpg.Exec(t, url, `UPDATE remote_segment SET state = 1`)
	runVerify(`verified 2 segments .* 0 problems, 1 unknown`, "--report", report)
}

// TestUnknownInAnothersBucket: to this cluster each object there is unknown, and none is named.
func TestUnknownInAnothersBucket(t *testing.T) {
	useProcesses(t)
	bucket := t.TempDir()
	t.Setenv("VARVE_BUCKET_URL", "file://"+bucket)
	if err := os.WriteFile(bucket+"/varve-owner", []byte(uuid.NewString()), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startProgram(t, "tier", "verify", "--url", testpg.URL(t))
	if err := p.end(t); err == nil || !strings.Contains(p.said(), "the bucket belongs to cluster") {
		t.Errorf("%v\n%s", err, p.said())
	}
}

// segmentFiles returns the paths of the segments in a bucket of files, in order.
func segmentFiles(t *testing.T, bucket string) (objects []string) {
	t.Helper()
	err := filepath.WalkDir(bucket, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".log") {
			objects = append(objects, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(objects)
	return objects
}
