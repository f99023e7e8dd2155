//go:build e2e

package clients

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const (
	emptied = "emptied"
	// beforeMarkers is how many records of that topic are left before its first transaction.
	beforeMarkers = 2
)

// TestClientsReadAcrossEmptiedSegments: compaction in the bucket has left only an empty batch of the first segment, and
// of two in a row. The markers of transactions have outlived their records. Erasures have emptied batches and
// segments of other topics, on the disk and in the bucket.
func TestClientsReadAcrossEmptiedSegments(t *testing.T) {
	testenv.All(t)
	cluster := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("varve.upload.max.age.ms", "200"))
	run(t, func(t *testing.T, s site) []*contender {
		left := writeEmptied(t, s)
		testcluster.Eventually(t, patience, func() error {
			return checkEmptied(t, cluster, left[len(left)-1].Offset+1)
		})

		erased := writeErased(t, s, cluster)
		makeTopicBy(t, s.franz(t), "copies", 1, nil)

		all := enter(t, s)
		each(all, erased.join)()
		each(all, func(c *contender) error {
			want := left
			if c.name == "kafka-go" { // its Reader takes markers for records, with any broker
				want = left[:beforeMarkers]
			}
			return c.step("read", c.read(emptied, time.UnixMilli(0), want))
		})()
		each(all, erased.copyCommitted)()

		// The members have met the end of their logs by now. None may have gone back, or be stuck there.
		erased.writeBehind(t, s)
		each(all, erased.awaitOnce)()
		return all
	}, site{"one", cluster.Brokers(), 1, nil})
}

// writeEmptied returns the records that compaction leaves.
func writeEmptied(t *testing.T, s site) (left []*kgo.Record) {
	// Segments whose records are days apart are not joined, because retention removes whole ones.
	makeTopicBy(t, s.franz(t), emptied, 1, map[string]*string{"cleanup.policy": new("compact,delete"),
		"retention.ms": new("604800000"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(cl *kgo.Client, key string, daysAgo int) *kgo.Record {
		t.Helper()
		r := &kgo.Record{Topic: emptied, Key: []byte(key), Value: fmt.Appendf(nil, "%0200d", daysAgo),
			Timestamp: time.Now().AddDate(0, 0, -daysAgo),
			Headers:   []kgo.RecordHeader{{Key: "from", Value: []byte("test")}}}
		must(cl.ProduceSync(t.Context(), r).FirstErr())
		return r
	}

	plain := franz(t, s.bootstrap(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer plain.Close()
	compressing := franz(t, s.bootstrap(), kgo.ProducerBatchCompression(kgo.GzipCompression()))
	defer compressing.Close()
	write(plain, "overwritten", 5)
	left = append(left, write(plain, "kept", 4))
	write(compressing, "overwritten", 3)
	write(plain, "overwritten", 2)
	left = append(left, write(plain, "behind", 1))

	transactional := franz(t, s.bootstrap(), kgo.TransactionalID(emptied),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer transactional.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		must(transactional.BeginTransaction())
		write(transactional, "overwritten", 0)
		must(transactional.EndTransaction(t.Context(), end))
	}
	must(transactional.BeginTransaction())
	left = append(left, write(transactional, "committed", 0))
	must(transactional.EndTransaction(t.Context(), kgo.TryCommit))
	return append(left, write(plain, "overwritten", 0))
}

// checkEmptied returns an error until the broker serves what a pass up to offset end has left.
func checkEmptied(t *testing.T, c *testcluster.Cluster, end int64) error {
	var clean, empty, version int64
	err := testpg.TryScan(t.Context(), c.DatabaseURL(), fmt.Sprintf(`SELECT clean_offset, (SELECT v FROM meta_version),
		(SELECT count(*) FROM remote_segment WHERE state = 1 AND log_bytes = %d) FROM compaction`, record.HeaderSize),
		&clean, &version, &empty)
	if err != nil {
		return err
	}
	if clean < end || empty != 3 || c.Broker(1).Metric(t, "varve_metadata_image_version") < float64(version) {
		return fmt.Errorf("compaction is at offset %d of %d, and has emptied %d segments", clean, end, empty)
	}
	return nil
}
