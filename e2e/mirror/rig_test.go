//go:build e2e

// Package mirror tests mirror topics, with Varve and with Kafka as the source.
package mirror

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/commitlog/record"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

const patience = time.Minute

// A side is one of the two clusters.
type side struct {
	t    *testing.T
	addr string
}

// A rig has the mirror prod.
type rig struct {
	side
	*testcluster.Cluster
	source  side
	origin  *testcluster.Broker
	sources string

	bucketOfSource string
}

func withEachSource(t *testing.T, test func(*rig), options ...testcluster.ClusterOption) {
	t.Parallel()
	t.Run("varve", func(t *testing.T) {
		source := testcluster.New(t, testcluster.Set("log.cleaner.backoff.ms", "200"))
		r := newRig(t, source.Broker(1), options...)
		r.bucketOfSource = source.BucketDir()
		test(r)
	})
	t.Run("kafka", func(t *testing.T) {
		testenv.All(t)
		test(newRig(t, testcluster.StartKafka(t, t.TempDir(), "log.cleaner.backoff.ms=200"), options...))
	})
}

func newRig(t *testing.T, origin *testcluster.Broker, options ...testcluster.ClusterOption) *rig {
	r := &rig{source: side{t, origin.Addr}, origin: origin, sources: t.TempDir()}
	r.Cluster = testcluster.New(t, testcluster.Options(options...), testcluster.Settings(
		"varve.mirror.sources.dir="+r.sources, "varve.console.local.enable=true", "varve.api.erase.enable=true"))
	r.side = side{t, r.Bootstrap()}
	r.writeFile("")
	return r
}

func (r *rig) writeFile(more string) {
	r.must(nil, os.WriteFile(filepath.Join(r.sources, "prod.properties"),
		[]byte("bootstrap.servers="+r.source.addr+"\n"+more), 0o600))
}

func (s side) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s side) eventually(ok func() error) {
	s.t.Helper()
	testcluster.Eventually(s.t, patience, ok)
}

func (s side) command(line string) *exec.Cmd {
	if !strings.Contains(line, "--config") {
		line += " --brokers " + s.addr
	}
	return exec.CommandContext(s.t.Context(), testcluster.Binary(s.t), strings.Fields(line)...)
}

func (s side) try(succeeds bool, line, pattern string) error {
	said, err := s.command(line).CombinedOutput()
	if succeeds != (err == nil) || !regexp.MustCompile("(?s)"+pattern).Match(said) {
		return fmt.Errorf("varve %s: %v, want %q in\n%s", line, err, pattern, said)
	}
	return nil
}

func (s side) says(line, pattern string) {
	s.t.Helper()
	s.must(nil, s.try(true, line, pattern))
}

func (s side) refuses(line, pattern string) {
	s.t.Helper()
	s.must(nil, s.try(false, line, pattern))
}

func (s side) awaits(succeeds bool, line, pattern string) {
	s.t.Helper()
	s.eventually(func() error { return s.try(succeeds, line, pattern) })
}

func (s side) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(s.addr, ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))...)
	s.must(nil, err)
	s.t.Cleanup(client.Close)
	return client
}

// write writes one batch to partition 0. Each value is also the key.
func (s side) write(client *kgo.Client, topic, values string) {
	s.t.Helper()
	var records []*kgo.Record
	for _, v := range strings.Fields(values) {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)})
	}
	s.must(nil, client.ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s side) put(topic, values string) {
	s.t.Helper()
	client := s.client(kgo.UnknownTopicRetries(50))
	defer client.Close()
	s.write(client, topic, values)
}

func (s side) begin(topic, value string) (end func(kgo.TransactionEndTry)) {
	client := s.client(kgo.TransactionalID(value), kgo.TransactionTimeout(10*time.Minute))
	s.must(nil, client.BeginTransaction())
	s.write(client, topic, value)
	return func(how kgo.TransactionEndTry) { s.must(nil, client.EndTransaction(s.t.Context(), how)) }
}

func (s side) trim(topic string, offset int64) {
	s.t.Helper()
	s.awaits(true, fmt.Sprintf("topic trim-prefix %s --offset %d --no-confirm", topic, offset), "")
}

// read returns offset:value of the records up to one with the value last.
func (s side) read(topic, last string, options ...kgo.Opt) (got string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	client := s.client(append(options, kgo.ConsumeTopics(topic))...)
	defer client.Close()
	for !strings.Contains(got, ":"+last+" ") {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got += fmt.Sprintf("%d:%s ", r.Offset, r.Value) })
		if ctx.Err() != nil {
			s.t.Fatalf("%s has %.500q, and not %s\n%v", topic, got, last, s.try(true, "mirror status", "^$"))
		}
	}
	return strings.TrimSpace(got)
}

var committed = kgo.FetchIsolationLevel(kgo.ReadCommitted())

func (s side) has(topic, want string, options ...kgo.Opt) {
	s.t.Helper()
	if got := s.read(topic, want[strings.LastIndex(want, ":")+1:], append(options, committed)...); got != want {
		s.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// agrees compares both sides at both isolation levels.
func (r *rig) agrees(topic, last string) {
	r.t.Helper()
	for _, level := range []kgo.Opt{committed, kgo.FetchIsolationLevel(kgo.ReadUncommitted())} {
		if want, got := r.source.read(topic, last, level), r.read(topic, last, level); got != want {
			r.t.Fatalf("%s has %.900q, and its source %.900q", topic, got, want)
		}
	}
}

// ask sends a request to the leader of partition 0.
func (s side) ask(topic string, req kmsg.Request) (kmsg.Response, error) {
	client := s.client(kgo.MaxVersions(kversion.V3_0_0())) // which names topics
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(s.t.Context(), topic)
	if err != nil {
		return nil, err
	}
	return client.Broker(int(topics[topic].Partitions[0].Leader)).Request(s.t.Context(), req)
}

// batches returns those of partition 0 from an offset on, without their epochs.
func (s side) batches(topic string, from int64) (all []byte) {
	s.eventually(func() error {
		req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes, req.MinBytes, req.MaxWaitMillis = from, 1<<20, 1, 1000
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := s.ask(topic, req)
		if err != nil {
			return err
		}
		got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		for b, rest, err := record.Split(got.RecordBatches); err == nil; b, rest, err = record.Split(rest) {
			b.SetLeaderEpoch(0)
			all, from = append(all, b...), b.LastOffset()+1
		}
		if from < got.HighWatermark {
			return fmt.Errorf("at offset %d", from)
		}
		return kerr.ErrorForCode(got.ErrorCode)
	})
	return all
}

// produce sends a batch of any producer to partition 0.
func (s side) produce(topic string, id int64, epoch int16, value string) error {
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = id, epoch, 0
	resp, err := s.ask(topic, &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{
			Records: b.Add(time.Now().UnixMilli(), nil, []byte(value)).Build()}}}}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func (s side) commit(group, topic string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, 0)
	s.must(nil, kadm.NewClient(s.client()).CommitAllOffsets(s.t.Context(), group, offsets))
}

func (s side) awaitOffset(group, topic string, want int64, epoch int32) {
	s.t.Helper()
	admin := kadm.NewClient(s.client())
	s.eventually(func() error {
		offsets, err := admin.FetchOffsets(s.t.Context(), group)
		if got := offsets[topic][0]; got.At != want || got.LeaderEpoch != epoch {
			return fmt.Errorf("group %s is at %+v, want %d: %v", group, got, want, err)
		}
		return nil
	})
}

// discardDisks restarts the mirror's cluster from its bucket.
func (r *rig) discardDisks() {
	r.StopAll(r.t)
	for i := range r.Brokers() {
		r.must(nil, os.RemoveAll(r.LogDir(i+1)))
	}
	r.StartAll(r.t)
}
