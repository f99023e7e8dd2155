package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/cli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// pipelineOutputs have one partition each, on the brokers 1 and 2 in turn.
var pipelineOutputs = []string{"debits", "credits", "fees", "state"}

const pipelineInputs = 20

// A pipeline turns input record n into a record n in some outputs, exactly once.
type pipeline struct {
	*testcluster.Cluster
	t       *testing.T
	random  *rand.Rand
	client  *kgo.Client
	written map[string][]int // committed
	next    int
	shipped [2]int // next, at each broker's last tail
}

func (p *pipeline) must(_ any, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pipeline) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(p.Address(1)),
		kgo.MetadataMinAge(10*time.Millisecond))...)
	p.must(nil, err)
	p.t.Cleanup(client.Close)
	return client
}

func (p *pipeline) create(topic string, broker int, setting, value string) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(broker)}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: setting, Value: &value}}}}
	resp, err := req.RequestWith(p.t.Context(), p.client)
	p.must(nil, err)
	p.must(nil, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

func (p *pipeline) write(client *kgo.Client, topic string, n int) {
	text := []byte(strconv.Itoa(n))
	p.must(nil, client.ProduceSync(p.t.Context(), &kgo.Record{Topic: topic, Key: text, Value: text}).FirstErr())
}

// maybeRunJob ships a broker's tail, and perhaps its segments, or writes a backup.
func (p *pipeline) maybeRunJob(brokers int) {
	switch i, job := p.random.IntN(brokers), p.random.IntN(8); job {
	case 0:
		p.RunJobs(p.t, "backup")
		p.t.Log("backup")
	case 1, 2:
		for _, name := range []string{"tail", "upload"}[:job] {
			p.must(nil, p.Broker(i+1).Jobs.RunOnce(name))
			p.t.Log(name, "of broker", i+1)
		}
		p.shipped[i] = p.next
	}
}

func (p *pipeline) transact(producer *kgo.Client, oneEpoch bool, shippingBrokers int) {
	ctx, commit := p.t.Context(), p.random.IntN(5) > 0
	p.must(nil, producer.BeginTransaction())
	for _, i := range p.random.Perm(len(pipelineOutputs))[:1+p.random.IntN(3)] {
		p.write(producer, pipelineOutputs[i], p.next)
		if commit {
			p.written[pipelineOutputs[i]] = append(p.written[pipelineOutputs[i]], p.next)
		}
		p.t.Log(p.next, "to", pipelineOutputs[i])
		p.maybeRunJob(shippingBrokers)
	}
	id, epoch, err := producer.ProducerID(ctx)
	if p.must(nil, err); oneEpoch {
		p.must(producer.Request(ctx,
			&kmsg.AddOffsetsToTxnRequest{TransactionalID: "job", Group: "job", ProducerID: id, ProducerEpoch: epoch}))
	}
	resp, err := (&kmsg.TxnOffsetCommitRequest{TransactionalID: "job", Group: "job", ProducerID: id, Generation: -1,
		ProducerEpoch: epoch, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "input",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(p.next + 1), LeaderEpoch: -1}}}},
	}).RequestWith(ctx, producer)
	p.must(nil, err)
	p.must(nil, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	p.maybeRunJob(shippingBrokers)
	if p.must(nil, producer.EndTransaction(ctx, kgo.TransactionEndTry(commit))); commit {
		p.next++
	}
	p.t.Log("commit:", commit)
	p.awaitMarkers()
	p.maybeRunJob(shippingBrokers)
}

func (p *pipeline) awaitMarkers() {
	admin := kadm.NewClient(p.client)
	testcluster.Eventually(p.t, time.Minute, func() error {
		stable, err := admin.ListCommittedOffsets(p.t.Context(), pipelineOutputs...)
		ends, endErr := admin.ListEndOffsets(p.t.Context(), pipelineOutputs...)
		for _, topic := range pipelineOutputs {
			if stable[topic][0].Offset != ends[topic][0].Offset {
				return fmt.Errorf("%s has an open transaction", topic)
			}
		}
		return errors.Join(err, endErr)
	})
}

// restore loses all but the bucket as it is now.
func (p *pipeline) restore() {
	t, saved := p.t, p.t.TempDir()+"/bucket"
	p.must(nil, os.CopyFS(saved, os.DirFS(p.BucketDir())))
	p.StopAll(t)
	p.must(nil, errors.Join(os.RemoveAll(p.LogDir(1)), os.RemoveAll(p.LogDir(2)), os.RemoveAll(p.BucketDir()),
		os.CopyFS(p.BucketDir(), os.DirFS(saved))))
	for range 2 { // the second one finds what the first has written
		p.Reconfigure(t, testcluster.Database(testpg.URL(t)))
		var said bytes.Buffer
		status := cli.Run(t.Context(), strings.Fields("restore --disks-lost --take-over --config "+p.ConfigFile(1)),
			cli.Env{Stdin: &bytes.Buffer{}, Stdout: &said, Stderr: &said})
		if t.Log(said.String()); status != 0 {
			t.Fatalf("exit status %d", status)
		} else if p.random.IntN(3) > 0 {
			break
		}
	}
	t.Cleanup(func() { p.StopAll(t) }) // before that database is dropped
	p.StartAll(t)
	p.client = p.newClient()
}

func (p *pipeline) readCommitted(topic string) (values []int) {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	p.write(p.client, topic, pipelineInputs)
	consumer := p.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for !slices.Contains(values, pipelineInputs) {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			n, _ := strconv.Atoi(string(r.Value))
			values = append(values, n)
		})
		p.must(nil, ctx.Err())
	}
	return values[:len(values)-1]
}

// Wherever tails, uploads and backups have got to, the outputs have exactly the input below the group's offset.
func TestRestoreFindsAConsistentCut(t *testing.T) {
	testenv.CI(t)
	seeds := 30
	if testing.Short() {
		seeds = 6
	}
	for seed := range seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			p := &pipeline{t: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), written: map[string][]int{},
				Cluster: testcluster.New(t, inprocess.Run(), testcluster.Brokers(2), testcluster.ManualJobs())}
			p.client = p.newClient()
			for i, topic := range pipelineOutputs[:3] {
				p.create(topic, 1+i%2, "segment.ms", "1")
			}
			p.create("state", 2, "cleanup.policy", "compact")
			p.create("input", 1, "cleanup.policy", "delete")
			for n := range pipelineInputs {
				p.write(p.client, "input", n)
			}
			p.RunJobs(t, "tail", "backup")

			options := []kgo.Opt{kgo.TransactionalID("job"), kgo.MaxVersions(kversion.V3_9_0())}[:1+seed%2]
			producer := p.newClient(options...)
			for i := range 4 + p.random.IntN(8) {
				p.transact(producer, seed%2 == 1, 2-i/7) // in the end, broker 2 ships nothing
			}
			producer.Close()
			p.restore()

			got := map[string][]int{}
			for _, topic := range pipelineOutputs {
				got[topic] = p.readCommitted(topic)
			}
			offsets, err := kadm.NewClient(p.client).FetchOffsets(t.Context(), "job")
			if !errors.Is(err, kerr.GroupIDNotFound) {
				p.must(nil, err)
			}
			offset := int(offsets["input"][0].At)
			if safe := min(p.shipped[0], p.shipped[1]); offset < safe {
				t.Errorf("the group is at %d, but the bucket had all below %d", offset, safe)
			}
			for _, topic := range pipelineOutputs {
				n, _ := slices.BinarySearch(p.written[topic], offset)
				if want := p.written[topic][:n]; !slices.Equal(got[topic], want) {
					t.Errorf("the group is at %d, and %s has %v: want %v", offset, topic, got[topic], want)
				}
			}
		})
	}
}
