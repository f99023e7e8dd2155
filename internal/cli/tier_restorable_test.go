package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/verify"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering/buckettest"
)

// TestVerifyReadsWhatCanBeRestored: somebody removes the first two of four segments, and later the
// topic. The command reads all four at its pace, and names the damaged ones as what they are. What
// cannot be restored any more is no problem.
func TestVerifyReadsWhatCanBeRestored(t *testing.T) {
	bucket := t.TempDir()
	url := testpg.URL(t)
	broker, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + bucket, "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100", "log.segment.bytes": "1048576"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	o := &operator{t, broker, addr, filepath.Join(filepath.Dir(logDir), "varve.properties"), kadm.NewClient(client)}
	if _, err := o.admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, 4)

	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, 2, -1)
	if _, err := o.admin.DeleteRecords(t.Context(), upTo); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		if n := testpg.Count(t, url, `SELECT count(*) FROM remote_segment WHERE state = 2`); n != 2 {
			return fmt.Errorf("retention has removed %d segments", n)
		}
		return nil
	})

	// Only the first 20 kB are free.
	began := time.Now()
	o.run(`0 segments of deleted topics, 2 segments of removed records\nverified 4 segments .* 0 problems`, "tier",
		"verify", "--max-rate", "1")
	if took := time.Since(began); took < 2700*time.Millisecond {
		t.Errorf("2.8 MB were read in %s at 1 MB a second", took)
	}

	if _, err := o.admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	o.run(`2 segments of deleted topics, 2 segments of removed records\nverified 4 segments .* 0 problems`, "tier",
		"verify", "flights")

	checkRestorableDamage(o, bucket)
	checkExpiry(t, url)
	o.run(`^verified 0 segments .* 0 problems`, "tier", "verify")
}

// checkRestorableDamage spoils a removed segment and one of the deleted topic.
func checkRestorableDamage(o *operator, bucket string) {
	t := o.t
	var objects []string
	err := filepath.WalkDir(bucket, func(path string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(path, ".log") {
			objects = append(objects, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(objects)
	buckettest.Rot(t, objects[0])
	buckettest.Rot(t, objects[3])

	report := filepath.Join(t.TempDir(), "report")
	failure := o.try("", "tier", "verify", "--report", report, "--max-rate", "0")
	want := `(?m)^flights-0, offsets 3 to 3 \(deleted topic\): .*\(once the topic is restored: the leader .*\n` +
		`flights-0, offsets 0 to 0 \(removed records\): .*\(nothing replaces it\)\n.*\n.* 2 problems`
	if failure == nil || !regexp.MustCompile(want).MatchString(failure.Error()) {
		t.Errorf("%v\nwant %s", failure, want)
	}

	lines, err := os.ReadFile(report)
	for _, of := range []string{verify.OfDeletedTopic, verify.OfRemovedRecords} {
		if strings.Count(string(lines), `"restorable":"`+of+`"`) != 2 {
			t.Errorf("%v, no two lines of %s in\n%s", err, of, lines)
		}
	}
}

// checkExpiry lets the time of both damaged segments end after a run has listed them.
func checkExpiry(t *testing.T, url string) {
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	v := &verify.Verification{Store: store, Undelete: time.Hour}
	topics, err := v.Subjects(t.Context(), &metadata.Image{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	deleted := topics[0]
	live, err := store.LiveSegments(t.Context(), deleted.Partitions[0].TopicPartition, 3, 1)
	if err != nil {
		t.Fatal(err)
	}
	removed, err := store.Removed(t.Context(), deleted.ID, v.Undelete)
	if err != nil {
		t.Fatal(err)
	}

	expire := func(of verify.Subject, row *metadata.RemoteSegment, statement string) {
		t.Helper()
		before, _ := v.IsNeeded(t.Context(), of, row)
		testpg.Exec(t, url, statement)
		if after, err := v.IsNeeded(t.Context(), of, row); !before || after || err != nil {
			t.Errorf("%s: needed before %v, after %v, %v", statement, before, after, err)
		}
	}
	records := verify.Subject{Topic: deleted.Topic, Restorable: verify.OfRemovedRecords}
	expire(records, &removed[0].RemoteSegment,
		`UPDATE remote_segment SET changed_at = now() - interval '2 hours' WHERE base_offset = 0`)
	expire(records, &removed[1].RemoteSegment, `UPDATE remote_segment
		SET claimed_until = date_trunc('second', now()) + interval '200.5 seconds' WHERE base_offset = 1`)
	expire(deleted, &live[0], `UPDATE kept_topic SET ends_at = now()`)
}
