//go:build e2e

package clients

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

const erasedKey = "erased"

// An erasedTopic has lost the records with erasedKey.
type erasedTopic struct {
	name string
	left []string // the committed records, as programs print them
	keys []string // of all records that are left
	end  int64
}

// erasedHistory is a topic on the disk and one in the bucket, and a third one with transactions.
type erasedHistory struct {
	plain         []*erasedTopic
	transactional *erasedTopic
}

// writeErased returns when the broker serves what the erasures have left.
func writeErased(t *testing.T, s site, cluster *testcluster.Cluster) erasedHistory {
	onDisk := map[string]*string{"remote.storage.enable": new("false"), "segment.ms": new("3600000")}
	inBucket := map[string]*string{"local.retention.ms": new("1"), "segment.ms": new("3600000"),
		"retention.ms": new("604800000")}
	h := erasedHistory{
		plain:         []*erasedTopic{writePlain(t, s, "on-disk", onDisk), writePlain(t, s, "in-bucket", inBucket)},
		transactional: writeAborted(t, s, "in-transactions", onDisk),
	}
	testcluster.Eventually(t, patience, func() error {
		if bases := cluster.Broker(1).Segments(t, "in-bucket", 0); !slices.Equal(bases, []int64{h.plain[1].end}) {
			return fmt.Errorf("the disk has segments at the offsets %v", bases)
		}
		return nil
	})

	// The command would wait for minutes until the old objects are deleted, so it ends with the test.
	all := append([]*erasedTopic{h.transactional}, h.plain...)
	for _, topic := range all {
		erase := exec.CommandContext(t.Context(), testcluster.Binary(t), "topic", "erase", topic.name,
			"--key", erasedKey, "--config", cluster.ConfigFile(1))
		if err := erase.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = erase.Wait() })
	}
	for _, topic := range all {
		testcluster.Eventually(t, patience, func() error {
			keys := lines(tool(t, "", testcluster.Binary(t), "topic", "consume", topic.name, "-o", ":end",
				"-f", `%k\n`, "--brokers", s.bootstrap()))
			if !slices.Equal(keys, topic.keys) {
				return fmt.Errorf("%s has the keys %v, want %v", topic.name, keys, topic.keys)
			}
			return nil
		})
	}
	return h
}

// uncompressed returns a producer whose batches every client can read.
func uncompressed(t *testing.T, s site, options ...kgo.Opt) *kgo.Client {
	return franz(t, s.bootstrap(), append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// write sends a batch with a record for each letter of keys, where x is erasedKey.
func (e *erasedTopic) write(t *testing.T, cl *kgo.Client, keys string, daysAgo int, isCommitted bool) {
	t.Helper()
	var batch []*kgo.Record
	for _, key := range strings.Split(keys, "") {
		r := &kgo.Record{Topic: e.name, Key: []byte(strings.ReplaceAll(key, "x", erasedKey)), Value: []byte(e.name),
			Timestamp: time.Now().AddDate(0, 0, -daysAgo),
			Headers:   []kgo.RecordHeader{{Key: "from", Value: []byte("test")}}}
		batch = append(batch, r)
		if key != "x" {
			e.keys = append(e.keys, key)
		}
		if key != "x" && isCommitted {
			e.left = append(e.left, printed(r))
		}
	}
	if err := cl.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	e.end = batch[len(batch)-1].Offset + 1
}

// writePlain writes a segment for each day. The erasure empties the first one, two batches in a row, two segments in a
// row, and the end of the log.
func writePlain(t *testing.T, s site, name string, settings map[string]*string) *erasedTopic {
	makeTopicBy(t, s.franz(t), name, 1, settings)
	topic := &erasedTopic{name: name}
	cl := uncompressed(t, s)
	defer cl.Close()
	days := []string{"x", "a b x xx cx x d", "x", "x x", "e x", "x xxx"}
	for day, batches := range days {
		for keys := range strings.FieldsSeq(batches) {
			topic.write(t, cl, keys, len(days)-day, true)
		}
	}
	return topic
}

// writeAborted writes two aborted transactions that overlap, of which the erasure empties the first batch, and two
// committed ones.
func writeAborted(t *testing.T, s site, name string, settings map[string]*string) *erasedTopic {
	makeTopicBy(t, s.franz(t), name, 1, settings)
	topic := &erasedTopic{name: name}
	producers := []*kgo.Client{uncompressed(t, s, kgo.TransactionalID("one")),
		uncompressed(t, s, kgo.TransactionalID("two"))}
	for _, cl := range producers {
		defer cl.Close()
	}

	for _, round := range []struct {
		batches string // of the producers in turn
		end     kgo.TransactionEndTry
	}{{"x a b x", kgo.TryAbort}, {"x x c d", kgo.TryCommit}} {
		for _, cl := range producers {
			if err := cl.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
		}
		for i, keys := range strings.Fields(round.batches) {
			topic.write(t, producers[i%2], keys, 0, round.end == kgo.TryCommit)
		}
		for _, cl := range producers {
			if err := cl.EndTransaction(t.Context(), round.end); err != nil {
				t.Fatal(err)
			}
		}
	}
	return topic
}

// join has a member read each plain topic. It stays at the end of the log, where the batches are empty.
func (h erasedHistory) join(c *contender) error {
	for _, topic := range h.plain {
		if _, err := c.do(fmt.Sprintf("join %s %s-%[1]s %[1]s", topic.name, c.name)); err != nil {
			return err
		}
	}
	return h.awaitOnce(c)
}

// awaitOnce waits until the members have all records, and checks that they got each once and nothing else.
func (h erasedHistory) awaitOnce(c *contender) error {
	for _, topic := range h.plain {
		if _, err := c.await(topic.left, topic.name); err != nil {
			return err
		}
		if err := equalRecords(topic.left, c.got(topic.name)); err != nil {
			return fmt.Errorf("%s: %w", topic.name, err)
		}
	}
	return nil
}

// copyCommitted has a client that knows transactions read the committed records.
func (h erasedHistory) copyCommitted(c *contender) error {
	before := len(c.got("-"))
	topic := h.transactional
	if _, err := c.do(fmt.Sprintf("copy %s-copiers %s copies %d", c.name, topic.name, len(topic.left))); err != nil {
		return c.step("transactions", err)
	}
	return c.step("transactions", equalRecords(topic.left, c.got("-")[before:]))
}

// writeBehind adds a record to each plain topic.
func (h erasedHistory) writeBehind(t *testing.T, s site) {
	cl := uncompressed(t, s)
	defer cl.Close()
	for _, topic := range h.plain {
		topic.write(t, cl, "z", 0, true)
	}
}
