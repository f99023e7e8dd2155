package scenario

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkaops/redrive"
	"varve/internal/protocol/peerclient"
	"varve/internal/share/deadletter"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

const (
	acceptsDeadLetters = "errors.deadletterqueue.group.enable=true"
	copiesRecords      = "errors.deadletterqueue.copy.record.enable=true"
)

// A deadQueue is the topic flights, whose share group workers has the dead-letter topic dlq.flights.
type deadQueue struct{ *tieredCluster }

func startDeadQueue(t *testing.T, groupSettings ...string) deadQueue {
	q := deadQueue{startTiered(t, "errors.deadletterqueue.auto.create.topics.enable=true")}
	q.create()
	q.configure(groupSettings...)
	return q
}

func (q deadQueue) configure(settings ...string) {
	q.t.Helper()
	settings = append(settings, "share.auto.offset.reset=earliest", "share.assignment.interval.ms=0",
		"errors.deadletterqueue.topic.name=dlq.flights")
	q.awaitVerdict("group alter-config workers --set "+strings.Join(settings, " --set "), 0, "")
}

// reject rejects the next n records.
func (q deadQueue) reject(n int) {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), processTime)
	defer cancel()
	consumer := q.newClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("flights"),
		kgo.FetchMaxWait(50*time.Millisecond))
	defer consumer.Close()
	for n > 0 {
		records := consumer.PollFetches(ctx).Records()
		check(q.t, ctx.Err())
		consumer.MarkAcks(kgo.AckReject, records...)
		check(q.t, consumer.FlushAcks(ctx))
		n -= len(records)
	}
}

func (q deadQueue) awaitLetters(total float64) {
	q.t.Helper()
	q.awaitMetric("varve_dead_letters_written_total", func(n float64) bool { return n == total })
}

// redrive runs the command once.
func (q deadQueue) redrive(succeeds bool, flags string, patterns ...string) {
	q.t.Helper()
	said, err := allOutput(q.t, words("group redrive workers "+flags, "--brokers", q.addr)...)
	for _, pattern := range patterns {
		if succeeds != (err == nil) || !regexp.MustCompile(pattern).MatchString(said) {
			q.t.Fatalf("redrive %s: %v, want %q in\n%s", flags, err, pattern, said)
		}
	}
}

// wantKeys checks the records of flights, also aborted ones, and returns them.
func (q deadQueue) wantKeys(want string) []*kgo.Record {
	q.t.Helper()
	q.produce(q.client, "end")
	ctx, cancel := context.WithTimeout(q.t.Context(), processTime)
	defer cancel()
	consumer := q.newClient(kgo.ConsumeTopics("flights"))
	var records []*kgo.Record
	got := ""
	for !strings.HasSuffix(got, "end ") && ctx.Err() == nil {
		for _, r := range consumer.PollFetches(ctx).Records() {
			records, got = append(records, r), got+string(r.Key)+" "
		}
	}
	if got != want+" end " {
		q.t.Fatalf("the topic has %q, want %q", got, want)
	}
	return records
}

func TestRedrive(t *testing.T) {
	t.Parallel()
	q := startDeadQueue(t)
	q.produce(q.client, "expires", "a", "b")
	q.write(q.client, &kgo.Record{Key: []byte("c"), Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "own"}}})
	q.reject(4)
	q.awaitLetters(4)

	q.redrive(true, "--dry-run", "would send 4 records", "other groups")
	q.redrive(true, "--dry-run --cause rejected --cause delivery-limit", "would send 4 records")
	for _, none := range []string{"--cause delivery-limit", "--until -1h", "--since 2100-01-01", "--offsets 9"} {
		q.redrive(true, "--dry-run "+none, "would send 0 records")
	}
	check(t, q.checkCount(0, `SELECT count(*) FROM topic WHERE name LIKE '%.redrives'`))
	for flags, want := range map[string]string{"--cause x": "want rejected", "--limit 0": "at least 1",
		"--topics=": "is empty", "--topics x": "no offsets in", "-p 7": "no partitions",
		"--from x": "dead-letter topic x: .*no such topic"} {
		q.redrive(false, flags, want)
	}

	q.deleteRecords(1)
	q.redrive(true, "--offsets 2 --format json", `"sent": 1,`)
	q.redrive(false, "--limit 1", "sent 1 record ", "gone .* has expired")
	q.redrive(false, "", `flights +0 +1 +2\n`)
	q.redrive(false, "", "sent 0 records")
	last := q.wantKeys("a b c b a c")[5]
	if got := fmt.Sprintf("%s %s", last.Value, last.Headers); got != "v [{own } {varve.redrive.offset 3}]" {
		t.Errorf("the record came back as %s", got)
	}
}

func TestRedriveSkipsBadDeadLetters(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	q := startDeadQueue(t)
	q.createOn("payroll", []int32{1})
	noise := make([]byte, 5000)
	_, _ = rand.Read(noise)
	q.produce(q.client, "a")
	q.write(q.client, kgo.KeySliceRecord([]byte("large"), noise))
	q.produce(q.client, "b")
	q.reject(3)
	q.awaitLetters(3)
	q.produce(q.client, "fine")
	producer := q.newClient(kgo.TransactionalID("aborts"))
	check(t, producer.BeginTransaction())
	q.produce(producer, "aborted")
	mustEnd(t, producer, kgo.TryAbort)
	q.set("flights", "max.message.bytes=2000")

	for _, change := range []func(*deadletter.Origin, *kgo.Record){
		func(o *deadletter.Origin, _ *kgo.Record) { o.Group = "others" },
		func(o *deadletter.Origin, _ *kgo.Record) { o.Offset = 0 }, // a duplicate
		func(o *deadletter.Origin, _ *kgo.Record) { o.Topic = "payroll" },
		func(o *deadletter.Origin, _ *kgo.Record) { o.TopicID = uuid.New() },
		func(o *deadletter.Origin, _ *kgo.Record) { o.Partition = 1 },
		func(o *deadletter.Origin, _ *kgo.Record) { o.Offset = -1 },
		func(o *deadletter.Origin, _ *kgo.Record) { o.Offset = 4 },
		func(o *deadletter.Origin, _ *kgo.Record) { o.Offset = 99 },
		func(_ *deadletter.Origin, r *kgo.Record) { r.Value = []byte("changed") },
	} {
		o, r := deadletter.Origin{Topic: "flights", Offset: 3}, &kgo.Record{Topic: "dlq.flights"}
		o.Group = "workers"
		change(&o, r)
		for _, h := range o.Headers() {
			r.Headers = append(r.Headers, kgo.RecordHeader(h))
		}
		q.write(q.client, r)
	}
	q.redrive(false, "", "sent 2 records", "8 dead letters cannot", "refused .*MESSAGE_TOO_LARGE", `"payroll" was`,
		"malformed", "aborted", "beyond the end", "differs")
	q.set("flights", "max.message.bytes=20000")
	q.redrive(false, "", "sent 1 record ", "7 dead letters cannot")
	q.wantKeys("a large b fine aborted a b large")
}

// beforeProduce is a hook of a client.
type beforeProduce func(*kgo.Record)

func (f beforeProduce) OnProduceRecordBuffered(r *kgo.Record) { f(r) }

// redriveAround runs a redrive, which stands still for meanwhile before the nth record that it produces.
func (q deadQueue) redriveAround(n int, meanwhile func()) error {
	client := newClient(q.t, q.addr, append(redrive.ClientOptions("workers"),
		kgo.WithHooks(beforeProduce(func(*kgo.Record) {
			if n--; n == 0 {
				meanwhile()
			}
		})))...)
	run, err := redrive.Prepare(q.t.Context(), client, redrive.Options{Group: "workers"})
	check(q.t, err)
	return run.Run(q.t.Context(), func(int) {})
}

// A run produces its pending entry, the record and the final entry. Another takes over before each.
func TestRedriveSendsOnceWhenInterrupted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	q := startDeadQueue(t)
	q.produce(q.client, "a")
	for n, want := range []string{"sent 1 record", "sent 1 record", "sent 0 records"} {
		q.reject(1)
		q.awaitLetters(float64(n + 1))
		err := q.redriveAround(n+1, func() { q.redrive(true, "", want) })
		if !strings.Contains(fmt.Sprint(err), "taken over") {
			t.Fatalf("the run that was stopped before record %d: %v", n+1, err)
		}
	}

	// The last record is aborted, and can fail again. So can the next, but that is left for another run.
	q.reject(1)
	q.awaitLetters(4)
	check(t, q.redriveAround(3, func() {
		q.reject(1)
		q.awaitLetters(5)
	}))

	// A read_committed group has not seen what was aborted.
	q.configure("share.isolation.level=read_committed")
	_ = q.redriveAround(2, func() { q.redrive(true, "", "sent 1 record") })
	q.wantKeys("a a a a a a a")
}

func TestErasureAndDeadLetters(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	q := startDeadQueue(t, copiesRecords)
	q.produce(q.client, forgotten, "a")
	q.reject(2)
	q.awaitLetters(2)
	const erase, advice = "erase flights --key " + forgotten, "keys to varve topic erase dlq.flights"
	said := q.expect(true, erase, advice)
	q.redrive(false, "--dry-run", "would send 1 record", "gone .* erased")

	// After a move to the new broker, erasures would wait a minute for the old replica's deletion.
	q.set("dlq.flights", "varve.balance.enable=false")

	// An erasure that waits for a broker is running.
	q.addBroker().brokers[1].Stop(t)
	q.expect(false, "erase flights --key other --timeout 1ms", "has not ended")
	q.redrive(false, "", "keys are being erased")
	q.start(1)
	q.expect(true, "erase flights --key other")

	q.deleteRecords(latest)
	q.redrive(false, "", "sent 0 records", "maybe_erased")
	q.expect(true, strings.Join(testcli.Advice(t, said, "topic erase dlq.flights")[1:], " ")+" --key "+forgotten)
	q.redrive(true, "--copies-erased", "sent 1 record")
	q.wantKeys("a")
	if left := q.holders(); left != nil {
		t.Errorf("the key is still in %q", left)
	}

	q.says("topic fork dlq.flights forked")
	q.awaitVerdict("group delete workers", 0, "OK")
	q.deleteTopic("dlq.flights")
	q.expect(true, erase+" --dry-run", advice+" --deleted ", "keys to varve topic erase forked")
}

// Brokers that have only CLUSTER_ACTION write to each other over SASL_SSL, once the topic is there.
func TestDeadLettersBetweenSecuredBrokers(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	certs := t.TempDir()
	mustSay(t, "", "certs", certs, "127.0.0.1")
	q := deadQueue{newTiered(t, testpg.URL(t), "inter.broker.listener.name=SASL_SSL",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule "+
			`required username="broker" password="secret" user_broker="secret";`,
		"ssl.keystore.location="+filepath.Join(certs, "127.0.0.1.pem"),
		"ssl.truststore.location="+filepath.Join(certs, "ca.pem"),
		"authorizer.class.name="+kafkaops.StandardAuthorizer, "allow.everyone.if.no.acl.found=true")}
	for range 2 {
		q.addBroker("listeners=PLAINTEXT://" + testcluster.FreeAddress(t) + ",SASL_SSL://" + testcluster.FreeAddress(t))
	}
	for _, acl := range []string{"ANONYMOUS --operation alter,create,describe --cluster",
		"broker --operation cluster_action --cluster", "ANONYMOUS --operation read --topic dlq.flights"} {
		q.awaitVerdict("security acl create --allow-loss --allow-principal "+acl, 0, "OK")
	}
	q.createOn("flights", []int32{1})
	q.awaitCount(2, `SELECT count(DISTINCT owner) FROM coordinator_shard WHERE owner > 0`)
	q.configure(copiesRecords)
	q.produce(q.client, "a")
	q.reject(1)
	q.brokers[0].Await(t, "dlq.flights does not exist")
	q.awaitMetric(`varve_dead_letter_failures_total{reason="misconfigured"}`, isPositive)
	q.createOn("dlq.flights", []int32{2, 1}, acceptsDeadLetters)
	q.awaitLetters(1)
	q.expectRecords("dlq.flights", "0:a")

	// The same request of a client is refused.
	described, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("dlq.flights")}}}).
		RequestWith(t.Context(), q.client)
	check(t, err)
	id := metadata.TopicID(described.Topics[0].TopicID)
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{id: {Partitions: []*metadata.Partition{{}}}}}
	client := peerclient.Client{Image: func() *metadata.Image { return im },
		Ask: func(ctx context.Context, _ metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
			return q.client.Broker(2).Request(ctx, req)
		}}
	err = client.Produce(t.Context(), metadata.TopicPartition{TopicID: id},
		record.NewBuilder().Add(1, nil, nil).Build())
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a client without WRITE got %v", err)
	}
}
