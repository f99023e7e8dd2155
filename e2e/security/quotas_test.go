//go:build e2e

package security

import (
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// quotaRate is what the producer and the consumer of TestQuotas may use, in bytes per second.
const quotaRate = 8_000_000

// TestQuotas: a producer and a consumer that take what they can get keep to their quotas, and
// nobody beside them waits for that. Who has created too much is refused.
func TestQuotas(t *testing.T) {
	testenv.All(t)
	broker := testcluster.StartDev(t, t.TempDir())
	client := func(name string, options ...kgo.Opt) *kgo.Client {
		t.Helper()
		c, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Addr), kgo.ClientID(name),
			kgo.AllowAutoTopicCreation())...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}

	// What the consumer is to read is there before it starts.
	value := incompressible()
	filler := client("filler", kgo.DefaultProduceTopic("history"))
	for range 12 * quotaRate / len(value()) {
		filler.Produce(t.Context(), &kgo.Record{Value: value()}, nil)
	}
	if err := filler.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}

	neighbour := client("neighbour", kgo.DefaultProduceTopic("notes"))
	alone := slowest(t, neighbour, 3*time.Second)
	setQuota(t, broker, "clients", "writer", "producer_byte_rate=8000000")
	setQuota(t, broker, "users", "ANONYMOUS", "consumer_byte_rate=8000000")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	written := writeAll(ctx, client("writer", kgo.DefaultProduceTopic("news")), value)
	read := readAll(ctx, client("reader", kgo.ConsumeTopics("history"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())))
	beside := slowest(t, neighbour, 10*time.Second)
	for what, bytes := range map[string]int64{"written": written.Load(), "read": read.Load()} {
		share := float64(bytes) / (10 * quotaRate)
		t.Logf("%s: %.3f of the quota", what, share)
		if share < 0.95 || share > 1.05 {
			t.Errorf("%s are %d bytes in ten seconds, want %d", what, bytes, 10*quotaRate)
		}
	}

	// They are throttled for longer than this, again and again.
	t.Logf("of the writes of another client 99 %% take up to %v alone, and %v beside them", alone, beside)
	if beside > 2*alone+50*time.Millisecond {
		t.Errorf("another client waits for %v, and alone for %v", beside, alone)
	}
	for _, client := range []string{`client_id="writer",ip="",quota="producer_byte_rate"`,
		`quota="consumer_byte_rate",user="ANONYMOUS"`} {
		if !strings.Contains(broker.Metrics(t), client) {
			t.Errorf("no metric has %s", client)
		}
	}

	// What eleven seconds allow may be created at once.
	setQuota(t, broker, "clients", "maker", "controller_mutation_rate=1")
	maker := kadm.NewClient(client("maker"))
	if _, err := maker.CreateTopic(t.Context(), 20, 1, nil, "large"); err != nil {
		t.Errorf("a topic within the quota: %v", err)
	}
	if _, err := maker.CreateTopic(t.Context(), 1, 1, nil, "late"); !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
		t.Errorf("a topic beyond the quota: %v", err)
	}
}

// setQuota sets a quota with Kafka's tool.
func setQuota(t *testing.T, broker *testcluster.Broker, kind, name, config string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), testcluster.KafkaScript(t), "run", "kafka.admin.ConfigCommand",
		"--bootstrap-server", broker.Addr, "--alter", "--entity-type", kind, "--entity-name", name, "--add-config",
		config).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// incompressible returns a function that makes values of 1000 bytes, of which compression makes
// nothing.
func incompressible() func() []byte {
	noise := make([]byte, 16<<20)
	for i := range noise {
		noise[i] = byte(rand.Uint32())
	}
	return func() []byte { return noise[rand.IntN(len(noise)-1000):][:1000] }
}

// writeAll writes what c can send until ctx ends. It counts the bytes that are acknowledged.
func writeAll(ctx context.Context, c *kgo.Client, value func() []byte) *atomic.Int64 {
	var written atomic.Int64
	go func() {
		for ctx.Err() == nil {
			c.Produce(ctx, &kgo.Record{Value: value()}, func(r *kgo.Record, err error) {
				if err == nil {
					written.Add(int64(len(r.Value)))
				}
			})
		}
	}()
	return &written
}

// readAll reads what c can get until ctx ends, and counts the bytes.
func readAll(ctx context.Context, c *kgo.Client) *atomic.Int64 {
	var read atomic.Int64
	go func() {
		for ctx.Err() == nil {
			c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read.Add(int64(len(r.Value))) })
		}
	}()
	return &read
}

// slowest returns the 99th percentile of what it takes to produce one record after the other.
func slowest(t *testing.T, c *kgo.Client, during time.Duration) time.Duration {
	t.Helper()
	var took []time.Duration
	for begin := time.Now(); time.Since(begin) < during; {
		at := time.Now()
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(at))
	}
	slices.Sort(took)
	return took[len(took)*99/100]
}
