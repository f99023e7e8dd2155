package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/jobs"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// takeOverAt runs the manual job of broker id until that leads all partitions.
func (c takeoverCluster) takeOverAt(id int) {
	c.t.Helper()
	others := fmt.Sprintf("SELECT count(*) FROM partition WHERE leader <> %d OR recovery = 1", id)
	testcluster.Eventually(c.t, takeoverTimeout, func() error {
		err := c.Broker(id).Jobs.RunOnce("takeover")
		if err != nil && !errors.Is(err, jobs.ErrSkipped) {
			return err
		}
		if n := testpg.Count(c.t, c.DatabaseURL(), others); n > 0 {
			return fmt.Errorf("%d partitions are not taken over", n)
		}
		return nil
	})
}

// replaceOnly ends the only broker, and has it take its partitions over on an empty disk.
func (c takeoverCluster) replaceOnly() {
	c.t.Helper()
	c.StopAll(c.t)
	c.wipe(1)
	c.StartAll(c.t)
	c.takeOverAt(1)
}

// produceToAll writes a record to each partition, with a client that partitions by turns.
func (c takeoverCluster) produceToAll(client *kgo.Client, topic string, partitions int) {
	c.t.Helper()
	records := make([]*kgo.Record, partitions)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte("value")}
	}

	// With many partitions and the race detector, the steps before this one may use up the time of c.ctx.
	ctx, cancel := context.WithTimeout(c.t.Context(), takeoverTimeout)
	defer cancel()
	c.check(client.ProduceSync(ctx, records...).FirstErr())
}

// countTakeover returns how many transactions a broker needs from a crash until it takes writes. All partitions have a
// segment, a tail and an open transaction.
func countTakeover(t *testing.T, partitions int) int64 {
	c := startTakeoverCluster(t, testcluster.Proxies(), testcluster.ManualJobs())
	c.create("events", int32(partitions), 1, strictSettings...)
	c.produceToAll(c.client(), "events", partitions)
	c.replaceOnly()
	c.produceToAll(c.client(), "events", partitions)
	c.RunJobs(t, "tail-limit")
	c.await(partitions, "remote_segment WHERE state = 1")

	open := c.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(2*takeoverTimeout))
	c.check(open.BeginTransaction())
	c.produceToAll(open, "events", partitions)
	open.Close()
	c.Add(t)
	c.cutOff()

	before := c.Metadata(2).Transactions()
	c.takeOverAt(2)
	c.produceToAll(c.clientOf(2, kgo.DisableIdempotentWrite()), "events", partitions)
	return c.Metadata(2).Transactions() - before
}

func TestATakeoverOfManyPartitionsTakesFewTransactions(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	var few, many int64
	t.Run("partitions", func(t *testing.T) {
		t.Run("10", func(t *testing.T) { few = countTakeover(t, 10) })
		t.Run("1000", func(t *testing.T) { many = countTakeover(t, 1000) })
	})

	t.Logf("%d transactions for 10 partitions, %d for 1,000", few, many)
	if few == 0 || many > 5*few {
		t.Error("that is more than five times as many")
	}
}

// Each leader dies before its uploads, so the records are in the streams of all.
func TestAChainOfTakeoversNeedsNoSegments(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.ManualJobs())
	c.create("events", 1, 1, strictSettings...)
	c.create("direct", 1, 1)
	values := []string{"first", "second", "third"}
	for _, value := range values {
		c.produce(c.client(), "events", value)
		c.produce(c.client(), "direct", value)
		c.RunJobs(t, "tail")
		c.replaceOnly()
	}
	c.await(0, "remote_segment")
	if n := len(c.tailObjectsWith("first")); n != 2 {
		t.Errorf("%d tail objects have the first records, want one of each topic", n)
	}
	c.expect(c.reader("events"), values...)
	c.expect(c.reader("direct"), values...)

	c.RunJobs(t, "tail", "tail-limit")
	c.await(2, "remote_segment WHERE state = 1 AND end_offset = 3")
	c.awaitLeadersWithoutLoss()
}

// tailObjectsWith returns the paths of the tail objects that have a text.
func (c takeoverCluster) tailObjectsWith(text string) []string {
	c.t.Helper()
	objects, err := filepath.Glob(filepath.Join(c.BucketDir(), "tail", "*", "*", "*"))
	c.check(err)
	return slices.DeleteFunc(objects, func(path string) bool {
		data, _ := os.ReadFile(path)
		return !bytes.Contains(data, []byte(text))
	})
}

// Only the group shows that the newest tail object is gone.
func TestAGroupBeyondTheEndOfATakeoverIsSetBack(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Proxies(), testcluster.ManualJobs())
	c.create("events", 1, 1, strictSettings...)
	c.create("sound", 1, 1, strictSettings...)
	c.produce(c.client(), "sound", "kept")
	c.produce(c.client(), "events", "kept", "vanishes")
	var read kadm.Offsets
	read.AddOffset("events", 0, 2, -1)
	read.AddOffset("sound", 0, 1, -1)
	c.check(kadm.NewClient(c.client()).CommitAllOffsets(c.ctx, "readers", read))

	c.Add(t)
	c.check(os.Remove(c.tailObjectsWith("vanishes")[0]))
	c.cutOff()
	c.takeOverAt(2)

	c.await(2, "grp_offset WHERE off = 1")
	c.await(1, "partition_loss")
	c.await(1, `partition_loss JOIN topic USING (topic_id)
		WHERE (name, first_offset, cause) = ('events', 1, 'group beyond the end')`)
	c.produce(c.clientOf(2), "events", "new")
	c.expect(c.clientOf(2, kgo.ConsumeTopics("events")), "kept", "new")
}
