package scenario

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// TestForkOutlivesTheOriginal: a topic is forked as of a moment in the middle of a compressed batch
// that is not in the bucket yet. The original is deleted for good. The fork has every record of
// before that moment, and takes new ones. When it is deleted, too, the bucket is empty.
func TestForkOutlivesTheOriginal(t *testing.T) {
	t.Parallel()
	const few, all, cut = 8, 18, 13
	c := startTiered(t, without("varve.undelete.ms", "only forks may keep objects"), fastRetention)
	c.create()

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
		c.write(c.client, flight(i))
	}
	packed := c.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ManualFlushing())
	written := kgo.AbortingFirstErrPromise(packed)
	for i := few; i < all; i++ {
		packed.Produce(t.Context(), flight(i), written.Promise())
	}
	check(t, errors.Join(packed.Flush(t.Context()), written.Err()))

	fork := "topic fork flights check --at " + began.Add(cut*time.Second).UTC().Format(time.RFC3339)
	c.says(fork+" --dry-run", "not in the bucket yet")
	c.says(fork, fmt.Sprint("0 to ", cut-1))
	c.refuses(fork, "already exists")
	c.refuses("topic fork flights other --offset 0:100", "ends at offset 18")
	c.deleteForGood("flights", 2) // that of the original, and the end of the fork

	more := flight(cut)
	more.Topic = "check"
	c.write(c.client, more)
	for i, r := range c.readUntil("check", func(r *kgo.Record) bool { return r.Offset >= cut }) {
		want := flight(i)
		if r.Offset != int64(i) || string(r.Value) != string(want.Value) || !r.Timestamp.Equal(want.Timestamp) {
			t.Fatalf("%.9q of %s at offset %d, want %d", r.Value, r.Timestamp, r.Offset, i)
		}
	}
	c.brokers[0].Await(t, "a new partition begins")
	if said := c.brokers[0].Said(); strings.Contains(said, "are lost") {
		t.Errorf("the fork has lost nothing, but the broker says:\n%s", said)
	}
	c.deleteForGood("check", 0)
}

// TestRetentionWhileAForkWaits: a fork waits for a transaction in one partition. Meanwhile records
// of the other one are removed. The fork has what is left.
func TestRetentionWhileAForkWaits(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, without("varve.undelete.ms", "only forks may keep objects"), fastRetention)
	_, err := c.admin.CreateTopic(t.Context(), 2, 1, nil, "trains")
	check(t, err)
	client := c.newClient(kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, partition := range []int32{1, 0} {
		check(t, client.BeginTransaction())
		c.write(client, &kgo.Record{Topic: "trains", Partition: partition, Value: []byte("a train")})
		if partition == 1 {
			mustEnd(t, client, kgo.TryCommit)
		}
	}

	p := testcli.StartProgram(t, "topic", "fork", "trains", "later", "--config", c.config)
	c.awaitCount(1,
		`SELECT least(count(*), 1) FROM remote_segment WHERE partition = 1 AND state = 1 AND end_offset = 2`)
	var all kadm.Offsets
	all.AddOffset("trains", 1, 2, -1)
	_, err = c.admin.DeleteRecords(t.Context(), all)
	check(t, err)
	c.awaitCount(1, `SELECT least(count(*), 1) FROM remote_segment WHERE partition = 1 AND state > 1`)
	mustEnd(t, client, kgo.TryCommit)
	if err := p.End(t); err != nil {
		t.Fatalf("%v\n%s", err, p.Said())
	}

	eventually(t, func() error { // its partitions have no leaders yet
		starts, err := c.admin.ListStartOffsets(t.Context(), "later")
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
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create()
	mustProduce(t, c.client, "a flight")

	// The first copy finds no original.
	c.sql.Exec(t, `CREATE SEQUENCE announced`)
	c.sql.Exec(t, `CREATE FUNCTION lose_first() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN IF nextval(''announced'') > 1 THEN RETURN NEW; END IF; RETURN NULL; END'`)
	c.sql.Exec(t, `CREATE TRIGGER lose_first BEFORE INSERT ON remote_segment FOR EACH ROW
		WHEN (NEW.shares IS NOT NULL) EXECUTE FUNCTION lose_first()`)
	c.says("topic fork flights check")
	check(t, c.checkCount(2, `SELECT last_value FROM announced`))
}

// deleteForGood deletes a topic, and waits until so many segments are left in the bucket, half of
// them held for a fork.
func (c *tieredCluster) deleteForGood(topic string, left int) {
	c.t.Helper()
	c.deleteTopic(topic)
	eventually(c.t, func() error {
		c.ageSegments("1 hour", `state = 2`)
		held := c.count(`SELECT count(*) FROM remote_segment WHERE state = 2 AND claimed_until = 'infinity'`)
		if n := len(c.objects(".log")); n != left || held != left/2 {
			return fmt.Errorf("%d segments are in the bucket without topic %s, %d of them held", n, topic, held)
		}
		return nil
	})
}
