package cli

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestForkOutlivesTheOriginal: a topic is forked as of a moment in the middle of a compressed batch
// that is not in the bucket yet. The original is deleted for good. The fork has every record of
// before that moment, and takes new ones. When it is deleted, too, the bucket is empty.
func TestForkOutlivesTheOriginal(t *testing.T) {
	const few, all, cut = 8, 18, 13
	url := testpg.URL(t)
	bucket := t.TempDir()
	broker, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + bucket, "varve.undelete.ms": "0",
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100"})
	client := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}

	// The first records are larger than a chunk of the bucket, which the fork shares.
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	flight := func(i int) *kgo.Record {
		value := fmt.Sprint("flight ", i)
		if i < few {
			value = large(i)
		}
		return &kgo.Record{Topic: "flights", Value: []byte(value), Timestamp: began.Add(time.Duration(i) * time.Second)}
	}
	for i := range few {
		if err := client.ProduceSync(t.Context(), flight(i)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var batch []*kgo.Record
	for i := few; i < all; i++ {
		batch = append(batch, flight(i))
	}
	packed := newClient(t, addr, kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.ProducerLinger(100*time.Millisecond))
	if err := packed.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	config := filepath.Join(filepath.Dir(logDir), "varve.properties")
	fork := func(args ...string) (said string, err error) { return forkFlights(t, config, args...) }
	at := began.Add(cut * time.Second).UTC().Format(time.RFC3339)
	said, err := fork("check", "--at", at, "--dry-run")
	if err != nil || !strings.Contains(said, "not in the bucket yet") {
		t.Errorf("%v\n%s", err, said)
	}
	if said, err := fork("check", "--at", at); err != nil || !strings.Contains(said, fmt.Sprint("0 to ", cut-1)) {
		t.Fatalf("%v\n%s", err, said)
	}
	if said, err := fork("check", "--at", at); err == nil || !strings.Contains(said, "already exists") {
		t.Errorf("forked twice: %v\n%s", err, said)
	}
	if said, err := fork("other", "--offset", "0:100"); err == nil || !strings.Contains(said, "ends at offset 18") {
		t.Errorf("forked beyond the end: %v\n%s", err, said)
	}

	deleteForGood(t, admin, url, bucket, "flights", 2) // that of the original, and the end of the fork

	reader := newClient(t, addr, kgo.ConsumeTopics("check"))
	next := 0
	read := func(upTo int) {
		t.Helper()
		for next < upTo {
			fetches := reader.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if want := flight(next); r.Offset != int64(next) || string(r.Value) != string(want.Value) ||
					!r.Timestamp.Equal(want.Timestamp) {
					t.Fatalf("%.9q of %s at offset %d, want %d", r.Value, r.Timestamp, r.Offset, next)
				}
				next++
			})
		}
	}
	read(cut)
	more := flight(cut)
	more.Topic = "check"
	if err := client.ProduceSync(t.Context(), more).FirstErr(); err != nil {
		t.Fatal(err)
	}
	read(cut + 1)
	awaitBeginningWithoutLoss(t, broker)

	deleteForGood(t, admin, url, bucket, "check", 0)
}

// awaitBeginningWithoutLoss waits until the broker logs that a new partition begins, and no loss.
func awaitBeginningWithoutLoss(t *testing.T, broker *program) {
	t.Helper()
	eventually(t, func() error {
		said := broker.said()
		if !strings.Contains(said, "a new partition begins") || strings.Contains(said, "are lost") {
			return fmt.Errorf("the fork has lost nothing, but the broker says:\n%s", said)
		}
		return nil
	})
}

// TestRetentionWhileAForkWaits: a fork waits for a transaction in one partition. Meanwhile records
// of the other one are removed. The fork has what is left.
func TestRetentionWhileAForkWaits(t *testing.T) {
	url := testpg.URL(t)
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + t.TempDir(), "varve.undelete.ms": "0",
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100"})
	client := newClient(t, addr, kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, "trains"); err != nil {
		t.Fatal(err)
	}
	write := func(partition int32) {
		t.Helper()
		record := &kgo.Record{Topic: "trains", Partition: partition, Value: []byte("a train")}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, partition := range []int32{1, 0} {
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		write(partition)
		if partition == 1 {
			if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
		}
	}

	p := startProgram(t, "topic", "fork", "trains", "later", "--config",
		filepath.Join(filepath.Dir(logDir), "varve.properties"))
	await := func(what, query string) {
		t.Helper()
		eventually(t, func() error {
			if testpg.Count(t, url, query) == 0 {
				return fmt.Errorf("no %s\n%s", what, p.said())
			}
			return nil
		})
	}
	await("upload", `SELECT count(*) FROM remote_segment WHERE partition = 1 AND state = 1`)
	var all kadm.Offsets
	all.AddOffset("trains", 1, 2, -1)
	if _, err := admin.DeleteRecords(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	await("removal", `SELECT count(*) FROM remote_segment WHERE partition = 1 AND state > 1`)
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if err := p.end(t); err != nil {
		t.Fatalf("%v\n%s", err, p.said())
	}

	eventually(t, func() error { // its partitions have no leaders yet
		starts, err := admin.ListStartOffsets(t.Context(), "later")
		if err != nil {
			return err
		}
		for partition, want := range []int64{0, 2} {
			at, found := starts.Lookup("later", int32(partition))
			if !found || at.Err != nil || at.Offset != want {
				return fmt.Errorf("partition %d of the fork begins at %+v, want %d", partition, at, want)
			}
		}
		return nil
	})
}

// TestSegmentsGoWhileTheyAreForked: a segment is no longer live when the command announces it. The
// command looks again at what there is.
func TestSegmentsGoWhileTheyAreForked(t *testing.T) {
	url := testpg.URL(t)
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100"})
	client := newClient(t, addr)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "flights"}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	// The first copy finds no original.
	testpg.Exec(t, url, `CREATE SEQUENCE announced`)
	testpg.Exec(t, url, `CREATE FUNCTION lose_first() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN IF nextval(''announced'') > 1 THEN RETURN NEW; END IF; RETURN NULL; END'`)
	testpg.Exec(t, url, `CREATE TRIGGER lose_first BEFORE INSERT ON remote_segment FOR EACH ROW
		WHEN (NEW.shares IS NOT NULL) EXECUTE FUNCTION lose_first()`)
	if said, err := forkFlights(t, filepath.Join(filepath.Dir(logDir), "varve.properties"), "check"); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
	if n := testpg.Count(t, url, `SELECT last_value FROM announced`); n != 2 {
		t.Errorf("announced %d times", n)
	}
}

// forkFlights runs varve topic fork flights.
func forkFlights(t *testing.T, config string, args ...string) (said string, err error) {
	t.Helper()
	p := startProgram(t, append([]string{"topic", "fork", "flights", "--config", config}, args...)...)
	err = p.end(t)
	return p.said(), err
}

// deleteForGood deletes a topic, and waits until so many segments are left in the bucket, half of
// them held for a fork.
func deleteForGood(t *testing.T, admin *kadm.Client, url, bucket, topic string, left int) {
	t.Helper()
	if _, err := admin.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		ageSegments(t, url, "1 hour", `state = 2`)
		held := testpg.Count(t, url, `SELECT count(*) FROM remote_segment
			WHERE state = 2 AND claimed_until = 'infinity'`)
		if n := countLogs(t, bucket); n != left || held != left/2 {
			return fmt.Errorf("%d segments are in the bucket without topic %s, %d of them held", n, topic, held)
		}
		return nil
	})
}

// ageSegments makes the segments that meet a condition older by an interval. It passes over rows
// that a broker has locked, because waiting for them may be a deadlock. So callers repeat it.
func ageSegments(t *testing.T, url, interval, condition string) {
	t.Helper()
	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '`+interval+`'
		WHERE segment_id IN (SELECT segment_id FROM remote_segment WHERE `+condition+` FOR UPDATE SKIP LOCKED)`)
}

// countLogs returns how many segments have their bytes in a directory's bucket.
func countLogs(t *testing.T, bucket string) (n int) {
	t.Helper()
	err := filepath.WalkDir(bucket, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".log") {
			n++
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
