package scenario

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/admin/verify"
	"varve/internal/bucket/buckets"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// TestVerifyReadsWhatCanBeRestored: somebody removes the first two of four segments, and later the
// topic. The command reads all four at its pace, and names the damaged ones as what they are. What
// cannot be restored any more is no problem.
func TestVerifyReadsWhatCanBeRestored(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastRetention)
	c.create(smallSegments)
	c.fill(large, 0, 5)
	awaitTiered(t, c.client, 4)
	c.deleteRecords(2)
	c.awaitCount(2, `SELECT count(*) FROM remote_segment WHERE state = 2`)

	// The limiter lets a fiftieth of a second pass at once. Package verify tests its pace.
	bucket, err := buckets.Open(t.Context(), "file://"+c.bucket)
	check(t, err)
	var said testcli.Transcript
	var largest int
	err = typedCommand("tier verify --max-rate 10").print(t.Context(), c.url, readSizes{bucket, &largest}, &said, nil)
	const want = `0 segments of deleted topics, 2 segments of removed records\nverified 4 segments .* 0 problems`
	if err != nil || !regexp.MustCompile(want).MatchString(said.Said()) || largest == 0 || largest > 200_000 {
		t.Errorf("%v, the largest read has %d bytes\n%s", err, largest, said.Said())
	}

	c.deleteTopic("flights")
	c.says("tier verify flights --max-rate 0",
		`2 segments of deleted topics, 2 segments of removed records\nverified 4 segments .* 0 problems`)
	c.deleteTopic(c.hiddenName()) // without replicas, nobody repairs it
	checkRestorableDamage(t, c)
	checkExpiry(t, c.url)
	c.says("tier verify", `(?m)^verified 0 segments .* 0 problems`)
}

// TestADeletedTopicIsRepaired: its leader uploads a damaged segment again. When its time is over, it
// ends.
func TestADeletedTopicIsRepaired(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastRetention)
	c.create(smallSegments)
	c.fill(large, 0, 2)
	awaitTiered(t, c.client, 1)
	c.deleteTopic("flights")

	buckettest.Rot(t, c.objects(".log")[0])
	c.refuses("tier verify --max-rate 0", `offsets 0 to 0 \(deleted topic\)`)
	c.awaitSays("tier verify --max-rate 0", `1 segment of deleted topics.*\n.* 0 problems`)

	c.sql.Exec(t, `UPDATE kept_topic SET ends_at = now()`)
	c.awaitCount(0, `SELECT (SELECT count(*) FROM topic) + (SELECT count(*) FROM remote_segment WHERE state = 1)`)
}

// readSizes is a bucket that notes the largest read of a segment. It is not safe for concurrent use.
type readSizes struct {
	tiering.Bucket
	largest *int
}

func (b readSizes) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := b.Bucket.Get(ctx, key, offset, length)
	if err == nil && strings.HasSuffix(key, ".log") {
		body = measuredBody{body, b.largest}
	}
	return body, err
}

type measuredBody struct {
	io.ReadCloser
	largest *int
}

func (b measuredBody) Read(p []byte) (int, error) {
	*b.largest = max(*b.largest, len(p))
	return b.ReadCloser.Read(p)
}

// checkRestorableDamage spoils a removed segment and one of the deleted topic.
func checkRestorableDamage(t *testing.T, c *tieredCluster) {
	objects := c.objects(".log")
	buckettest.Rot(t, objects[0])
	buckettest.Rot(t, objects[3])

	report := filepath.Join(t.TempDir(), "report")
	c.refuses("tier verify --max-rate 0 --report "+report,
		`(?m)^flights-0, offsets 3 to 3 \(deleted topic\): .*\(once the topic is restored: the leader .*\n`+
			`flights-0, offsets 0 to 0 \(removed records\): .*\(nothing replaces it\)\n`+
			`(not checked .*\n)?.*\n.* 2 problems`)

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
	check(t, err)
	defer store.Close()
	v := &verify.Verification{Store: store, Undelete: time.Hour}
	topics, err := v.Subjects(t.Context(), &metadata.Image{}, nil)
	check(t, err)
	deleted := topics[0]
	live, err := store.LiveSegments(t.Context(), deleted.Partitions[0].TopicPartition, 3, 1)
	check(t, err)
	removed, err := store.Removed(t.Context(), deleted.ID, v.Undelete)
	check(t, err)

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
