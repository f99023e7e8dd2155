package scenario

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/backup"
	"varve/internal/bucket/buckets"
	"varve/internal/cli"
	"varve/internal/cli/group"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestats"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testshare"
)

// A queue is the topic jobs and the group workers on a real broker, and a model of what has become of each job.
type queue struct {
	*testcluster.Cluster
	t        *testing.T
	jobs     [][]job // by partition and offset
	restored bool
}

type job struct{ accepted, rejected, expired bool }

func newQueue(t *testing.T, options ...testcluster.ClusterOption) *queue {
	testenv.CI(t)
	t.Parallel()
	q := &queue{Cluster: testcluster.New(t, append(options, inprocess.Run())...), t: t, jobs: make([][]job, 1)}
	q.varve("topic create jobs")
	return q
}

func (q *queue) check(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) eventually(ok func() error) {
	q.t.Helper()
	testcluster.Eventually(q.t, time.Minute, ok)
}

func (q *queue) try(command string) (out string, status int) {
	var said bytes.Buffer
	if !strings.Contains(command, "--config") {
		command += " --brokers " + q.Bootstrap()
	}
	status = cli.Run(q.t.Context(), strings.Fields(command),
		cli.Env{Stdin: &bytes.Buffer{}, Stdout: &said, Stderr: &said})
	return said.String(), status
}

func (q *queue) varve(command string) string {
	q.t.Helper()
	out, status := q.try(command)
	if status != 0 {
		q.t.Fatalf("varve %s: %s", command, out)
	}
	return out
}

func (q *queue) client() *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(q.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10*time.Millisecond))
	q.check(err)
	q.t.Cleanup(client.Close)
	return client
}

// produce writes n jobs to each partition.
func (q *queue) produce(n int) {
	var records []*kgo.Record
	for p := range q.jobs {
		for range n {
			records = append(records, &kgo.Record{Topic: "jobs", Partition: int32(p)})
			q.jobs[p] = append(q.jobs[p], job{})
		}
	}
	q.check(q.client().ProduceSync(q.t.Context(), records...).FirstErr())
}

func (q *queue) addPartition() {
	q.varve("topic add-partitions jobs -n 1 --no-confirm")
	q.jobs = append(q.jobs, nil)
}

// work has a worker join, acknowledge all that it gets, and leave.
func (q *queue) work(as delivery.AckType) {
	ctx, cancel := context.WithTimeout(q.t.Context(), time.Minute)
	defer cancel()
	client := q.client()
	defer client.Close()
	member, err := testshare.Join(ctx, client, "workers", "jobs")
	q.check(err)

	for p, jobs := range q.jobs {
		s := testshare.Session{Member: member, Leader: client.Broker(1), Partition: int32(p), MaxRecords: 500,
			MaxBytes: 1 << 20}
		var acks []testshare.Ack
		q.eventually(func() error {
			fetched, err := s.Fetch(ctx, acks)
			acks, _ = testshare.Accept(fetched)
			for _, a := range acks {
				a.AcknowledgeTypes[0] = as
				for o := a.FirstOffset; o <= a.LastOffset; o++ {
					jobs[o].accepted, jobs[o].rejected = as == delivery.Accept, as == delivery.Reject
				}
			}
			if err != nil || len(acks) > 0 {
				return fmt.Errorf("partition %d is not drained: %w", p, err)
			}
			if r := q.describe().Partitions[p]; r.Lag == nil || r.Share == nil || *r.Lag != r.Share.AwaitingDeadLetter {
				return fmt.Errorf("partition %d has a backlog", p)
			}
			return nil
		})
	}
	cancel()
	q.check(member.Leave(q.t.Context(), client))
}

func (q *queue) describe() group.GroupReport {
	var reports []group.GroupReport
	q.check(json.Unmarshal([]byte(q.varve("group describe workers --format json")), &reports))
	return reports[0]
}

// settled returns the group's figures once its dead letters are written.
func (q *queue) settled() (total *sharestats.Stats) {
	q.eventually(func() error {
		if total = q.describe().Share.Total; total == nil || total.AwaitingDeadLetter > 0 {
			return fmt.Errorf("the group has %+v", total)
		}
		return nil
	})
	return total
}

// retain runs retention, and returns how many jobs the topic still has.
func (q *queue) retain() (left int64) {
	q.RunJobs(q.t, "retention")
	starts, err := kadm.NewClient(q.client()).ListStartOffsets(q.t.Context(), "jobs")
	q.check(err)
	starts.Each(func(start kadm.ListedOffset) {
		jobs := q.jobs[start.Partition]
		left += int64(len(jobs)) - start.Offset
		for o := range start.Offset {
			jobs[o].expired = true
		}
	})
	return left
}

func (q *queue) expire() {
	q.varve("topic alter-config jobs -s retention.ms=0")
	q.eventually(func() error {
		if left := q.retain(); left > 0 {
			return fmt.Errorf("%d jobs are left", left)
		}
		return nil
	})
	q.varve("topic alter-config jobs -s retention.ms=-1")
}

// restore replaces the database and the disk.
func (q *queue) restore(flags string) {
	q.StopAll(q.t)
	q.check(os.RemoveAll(q.LogDir(1)))
	q.Reconfigure(q.t, testcluster.Database(testpg.URL(q.t)))
	q.t.Cleanup(func() { q.StopAll(q.t) }) // before that database is dropped
	q.varve("restore --disks-lost --take-over --config " + q.ConfigFile(1) + " " + flags)
	q.StartAll(q.t)
	q.restored = true
}

// deleteGroup tries to delete the group while its dead letters cannot be written.
func (q *queue) deleteGroup() {
	const enable = "topic alter-config dlq.jobs -s errors.deadletterqueue.group.enable="
	q.varve(enable + "false")
	q.produce(1)
	q.work(delivery.Reject)
	out, status := q.try("group delete workers --no-confirm")
	if status == 0 || !strings.Contains(out, "dead letters") {
		q.t.Fatalf("the deletion has status %d: %s", status, out)
	}
	q.varve(enable + "true")
	q.settled()
}

// account drains the queue, and checks that each job is accepted, a dead letter, or counted as lost.
func (q *queue) account() {
	q.work(delivery.Accept)
	lost := q.settled().Lost
	letters := map[string]bool{}
	out, _ := q.try("topic consume dlq.jobs -o :end")
	for decoder := json.NewDecoder(strings.NewReader(out)); ; {
		var letter struct{ Headers []struct{ Key, Value string } }
		if decoder.Decode(&letter) != nil {
			break
		}
		h := map[string]string{}
		for _, header := range letter.Headers {
			h[header.Key] = header.Value
		}
		letters[h["__dlq.errors.partition"]+" "+h["__dlq.errors.offset"]] = true
	}

	var expired int64
	for p, jobs := range q.jobs {
		for offset, j := range jobs {
			switch {
			case j.accepted, j.rejected && letters[fmt.Sprint(p, offset)]:
			case j.expired && !j.rejected:
				expired++
			default:
				q.t.Errorf("job %d of partition %d has vanished: %+v", offset, p, j)
			}
		}
	}
	// A restore forgets acknowledgements, and their jobs may have expired since.
	if lost.Expired < expired || lost.Total() != expired && !q.restored {
		q.t.Errorf("%d jobs have expired, and the group counts %+v", expired, lost)
	}
}

func TestEveryJobIsAccountedFor(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for seed := range uint64(testenv.Size(2, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			q, random := newQueue(t, testcluster.ManualJobs()), rand.New(rand.NewPCG(seed, 0))
			q.varve("topic create dlq.jobs -c errors.deadletterqueue.group.enable=true")
			q.varve("group alter-config workers -s errors.deadletterqueue.topic.name=dlq.jobs")
			q.work(delivery.Accept)
			save := func() { q.RunJobs(t, "backup") }
			save()

			steps := []func(){q.addPartition, q.addPartition, q.expire, q.deleteGroup, save,
				func() { q.work(delivery.Accept) }, func() { q.work(delivery.Reject); q.settled() }}
			if seed%2 == 1 {
				steps = append(steps, func() { q.restore("") })
			}
			for _, i := range random.Perm(len(steps)) {
				steps[i]()
				q.produce(1 + random.IntN(20))
			}
			q.account()
		})
	}
}

func TestExpiredJobsStayVisible(t *testing.T) {
	q := newQueue(t, testcluster.ManualJobs())
	q.work(delivery.Accept)
	q.produce(37)
	q.expire()
	for range 2 {
		q.eventually(func() error {
			out, _ := q.try("cluster health")
			out += q.varve("group describe workers")
			if !strings.Contains(out, "37 (37 expired)") || !strings.Contains(out, "lost to retention") {
				return fmt.Errorf("the loss is not in %s", out)
			}
			return nil
		})
		q.StopAll(t)
		q.StartAll(t)
	}
}

func TestRetentionWaitsForAQueue(t *testing.T) {
	testenv.CI(t)
	q := newQueue(t, testcluster.ManualJobs())
	q.work(delivery.Accept)
	q.addPartition()
	q.produce(5)
	q.varve("topic alter-config jobs -s varve.share.retain.unfinished=true -s retention.ms=0")
	for range 3 {
		if left := q.retain(); left != 10 {
			t.Fatalf("retention has left %d jobs", left)
		}
	}
	q.account()
	q.expire()
}

func TestRestoreOfAnOlderBackupSkipsNoJob(t *testing.T) {
	testenv.CI(t)
	q := newQueue(t, testcluster.ManualJobs())
	q.RunJobs(t, "backup")
	before := time.Now().UTC().Format(time.RFC3339Nano)
	q.work(delivery.Accept)
	q.produce(20)
	q.restore("--until " + before)
	q.account()
}

func TestFirstStartOffsetTriggersABackup(t *testing.T) {
	testenv.CI(t)
	q := newQueue(t, testcluster.Set("varve.backup.interval.ms", "3600000"))
	q.work(delivery.Accept)
	bucket, err := buckets.Open(t.Context(), q.BucketURL())
	q.check(err)
	q.eventually(func() error {
		offsets, _, err := backup.OffsetsOf(t.Context(), bucket, "workers", time.Time{}, slog.New(slog.DiscardHandler))
		if len(offsets) == 0 {
			return fmt.Errorf("no backup has the start offset: %w", err)
		}
		return nil
	})
}
