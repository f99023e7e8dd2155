//go:build e2e

package clients

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

var against = flag.String("against", "varve", "varve or kafka")

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

func start(t *testing.T) *testcluster.Broker {
	t.Helper()
	if *against == "kafka" {
		return testcluster.StartKafka(t, t.TempDir())
	}
	return testcluster.StartDev(t, t.TempDir())
}

// tool runs a program and returns its standard output.
func tool(t *testing.T, input string, name string, args ...string) string {
	t.Helper()
	return toolWithin(t, 90*time.Second, input, name, args...)
}

// toolWithin is tool for a program that may take limit.
func toolWithin(t *testing.T, limit time.Duration, input string, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(input)
	var out, errors strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &errors
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s %s: %v\n%s\n%s", name, strings.Join(args, " "), err, errors.String(), out.String())
	}
	return out.String()
}

func lines(text string) []string {
	text = strings.TrimRight(text, "\n")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}

func joined(values []string) string { return strings.Join(values, "\n") + "\n" }

// --- kcat ---

func kcatProduce(t *testing.T, addr, topic, codec string, values []string) {
	t.Helper()
	var input strings.Builder
	for _, v := range values {
		key, _, _ := strings.Cut(v, " ")
		fmt.Fprintf(&input, "%s\t%s\n", key, v)
	}
	tool(t, input.String(), "kcat", "-b", addr, "-P", "-t", topic, "-K", "\t", "-z", codec,
		"-X", "enable.idempotence=true", "-X", "linger.ms=50")
}

func kcatRead(t *testing.T, addr, topic string, n int) []string {
	t.Helper()
	return lines(tool(t, "", "kcat", "-b", addr, "-C", "-q", "-t", topic, "-o", "beginning", "-c", fmt.Sprint(n)))
}

func kcatGroup(t *testing.T, addr, topic, group string, n int) []string {
	t.Helper()
	return lines(tool(t, "", "kcat", "-b", addr, "-q", "-X", "auto.offset.reset=earliest", "-c", fmt.Sprint(n), "-G",
		group, topic))
}

// --- Java's console tools ---

func java(t *testing.T, input, class string, args ...string) string {
	t.Helper()
	return tool(t, input, testcluster.KafkaScript(t), append([]string{"run", class}, args...)...)
}

// --- Python ---

// librdkafka reads n values as a member of a group of the consumer protocol. A topic may be a
// pattern.
func librdkafka(t *testing.T, addr, topic, group string, n int) []string {
	t.Helper()
	return lines(tool(t, "", clientScript(t), "python", "reader", addr, topic, group, fmt.Sprint(n)))
}

// --- franz-go ---

func franz(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(addr, ",")...)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

func franzCodec(name string) kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[name]
}

func franzProduce(t *testing.T, addr, topic, codec string, values []string) {
	t.Helper()
	cl := franz(t, addr, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(franzCodec(codec)),
		kgo.ProducerLinger(50*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
	defer cancel()
	var records []*kgo.Record
	for _, v := range values {
		key, _, _ := strings.Cut(v, " ")
		records = append(records, kgo.KeyStringRecord(key, v))
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func franzGroup(t *testing.T, addr, topic, group string, n int) []string {
	t.Helper()
	return readAndCommit(t, n, franz(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group),
		kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())))
}

// readAndCommit returns the values of n records, and closes the client.
func readAndCommit(t *testing.T, n int, cl *kgo.Client) []string {
	t.Helper()
	defer cl.Close()
	records := poll(t, cl, n)
	if err := cl.CommitRecords(t.Context(), records...); err != nil {
		t.Fatal(err)
	}
	var values []string
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return values
}

// poll returns exactly n records.
func poll(t *testing.T, cl *kgo.Client, n int) []*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
	defer cancel()
	var records []*kgo.Record
	for len(records) < n {
		fetches := cl.PollRecords(ctx, n-len(records))
		if err := fetches.Err0(); err != nil {
			t.Fatalf("%d of %d records: %v", len(records), n, err)
		}
		fetches.EachError(func(topic string, p int32, err error) { t.Errorf("fetching %s-%d: %v", topic, p, err) })
		records = append(records, fetches.Records()...)
	}
	return records
}

func makeTopic(t *testing.T, addr, topic string, partitions int32, configs map[string]*string) {
	t.Helper()
	makeTopicBy(t, franz(t, addr), topic, partitions, configs)
}

// makeTopicBy is makeTopic with a client, which it closes.
func makeTopicBy(t *testing.T, cl *kgo.Client, topic string, partitions int32, configs map[string]*string) {
	t.Helper()
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), partitions, -1, configs, topic); err != nil {
		t.Fatalf("creating %s: %v", topic, err)
	}
}
