//go:build e2e

package kafkalog

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

const (
	erasedTopic = "customers"
	erasedKey   = "forget-me"
)

// TestOtherClientsReadAnErasedTopic: an erasure sets a bit in the attributes of a batch that Kafka
// does not know. Java's consumer, librdkafka and Kafka's dump tool read such batches: of every
// codec, of committed and aborted transactions, and those of which only the header is left.
func TestOtherClientsReadAnErasedTopic(t *testing.T) {
	testenv.All(t)
	c := testcluster.StartCluster(t, t.TempDir(), 1)
	addr := c.Address(1)
	committed, aborted := writeCustomers(t, addr)
	output(t, testcluster.Binary(t), "topic", "erase", erasedTopic, "--key", erasedKey,
		"--config", filepath.Join(c.Broker(1).Dir, "varve.properties"))
	files := markedSegments(t, filepath.Join(c.LogDir(1), erasedTopic+"-0"))

	java := output(t, testcluster.KafkaScript(t), "run", "org.apache.kafka.tools.consumer.ConsoleConsumer",
		"--bootstrap-server", addr, "--topic", erasedTopic, "--partition", "0", "--offset", "earliest",
		"--isolation-level", "read_committed", "--max-messages", fmt.Sprint(len(committed)))
	kcat := output(t, "kcat", "-b", addr, "-C", "-q", "-e", "-t", erasedTopic, "-X", "check.crcs=true",
		"-X", "isolation.level=read_committed")
	for client, out := range map[string]string{"Java": java, "kcat": kcat} {
		if got := strings.Fields(out); !slices.Equal(got, committed) {
			t.Errorf("%s reads %q, want %q", client, got, committed)
		}
	}

	dump := output(t, testcluster.KafkaScript(t), "run", "org.apache.kafka.tools.DumpLogSegments",
		"--deep-iteration", "--print-data-log", "--files", strings.Join(files, ","))
	want := len(committed) + len(aborted)
	if strings.Count(dump, " payload: ") != want || strings.Contains(dump, "isvalid: false") ||
		strings.Contains(dump, erasedKey) {
		t.Errorf("want %d records in valid batches, and no key %s:\n%s", want, erasedKey, dump)
	}
}

// writeCustomers makes a topic without a bucket, whose erasure need not wait for objects to go. It
// returns the values of the records that an erasure leaves.
func writeCustomers(t *testing.T, addr string) (committed, aborted []string) {
	t.Helper()
	_, err := kadm.NewClient(connect(t, addr)).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"remote.storage.enable": new("false")}, erasedTopic)
	if err != nil {
		t.Fatal(err)
	}

	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression()} {
		compressed := kgo.ProducerBatchCompression(codec)
		committed = append(committed, writeBatches(t, connect(t, addr, compressed), fmt.Sprint("plain", i)))

		writer := connect(t, addr, compressed, kgo.TransactionalID(fmt.Sprint("writer", i)))
		outcomes := map[kgo.TransactionEndTry]*[]string{kgo.TryAbort: &aborted, kgo.TryCommit: &committed}
		for end, values := range outcomes {
			if err := writer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			*values = append(*values, writeBatches(t, writer, fmt.Sprintf("commit-%v-%d", end, i)))
			if err := writer.EndTransaction(t.Context(), end); err != nil {
				t.Fatal(err)
			}
		}
	}
	return committed, aborted
}

// writeBatches writes a batch that has only erasedKey, and one that also has the value which it
// returns. That is long enough to be compressed.
func writeBatches(t *testing.T, cl *kgo.Client, name string) string {
	t.Helper()
	value := name + strings.Repeat(".", 200)
	for _, keys := range [][]string{{erasedKey}, {erasedKey, name, erasedKey}} {
		sent := kgo.AbortingFirstErrPromise(cl)
		for _, key := range keys {
			cl.Produce(t.Context(), kgo.KeyStringRecord(key, value), sent.Promise())
		}
		if err := cl.Flush(t.Context()); err != nil || sent.Err() != nil {
			t.Fatal(err, sent.Err())
		}
	}
	return value
}

// connect returns a client that sends a batch when it is flushed.
func connect(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(erasedTopic),
		kgo.ManualFlushing(), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// markedSegments returns the segments in dir that an erasure has rewritten, and checks that their
// marked batches are of all kinds.
func markedSegments(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	files = files[:len(files)-1] // the active one has no records

	seen := map[string]bool{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range split(t, data) {
			if b.Count() <= b.LastOffsetDelta() && !b.Compacted() {
				seen[fmt.Sprint(b.Codec(), " ", b.Transactional(), " ", b.Count())] = true
			}
		}
	}

	// Five codecs and a bare header, each in a transaction and outside of one.
	if len(seen) != 12 {
		t.Errorf("marked batches by codec, transaction and records: %v", seen)
	}
	return files
}

// output runs a program, and returns its standard output.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	var complaints bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s\n%s", name, args, err, complaints.String(), out)
	}
	return string(out)
}
