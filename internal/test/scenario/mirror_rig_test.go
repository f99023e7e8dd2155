package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkasource"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// A mirrorSide is a cluster of one broker, whose jobs run when the test says so.
type mirrorSide struct {
	*testcluster.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	clock  time.Time // of the last record. Each is a second later, so that segment.ms=1 seals every batch
}

// A mirrorRig is a cluster that can mirror its source as prod.
type mirrorRig struct {
	*mirrorSide
	source *mirrorSide
	file   string // prod.properties
}

// eagerCompaction has flags of topic create.
const eagerCompaction = " -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0"

func startMirrorSide(t *testing.T, options ...testcluster.ClusterOption) *mirrorSide {
	s := &mirrorSide{t: t, clock: time.Now().Add(-time.Hour)}
	s.Cluster = testcluster.New(t, inprocess.Run(), testcluster.ManualJobs(), testcluster.Database(testpg.URL(t)),
		testcluster.Settings("varve.upload.max.age.ms=1", "varve.console.local.enable=true"),
		testcluster.Options(options...))
	s.client = s.newClient()
	s.admin = kadm.NewClient(s.client)
	return s
}

func startMirrorRig(t *testing.T, options ...testcluster.ClusterOption) *mirrorRig {
	dir := t.TempDir()
	r := &mirrorRig{source: startMirrorSide(t, options...), file: filepath.Join(dir, "prod.properties")}
	r.mirrorSide = startMirrorSide(t, testcluster.Set("varve.mirror.sources.dir", dir), testcluster.Options(options...))
	check(t, os.WriteFile(r.file, []byte("bootstrap.servers="+r.source.Bootstrap()+"\n"), 0o600))
	return r
}

func (s *mirrorSide) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Bootstrap()), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))...)
	check(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// work runs jobs, whose errors do not count: a test checks what clients see.
func (s *mirrorSide) work(jobs ...string) {
	for _, name := range jobs {
		_ = s.Broker(1).Jobs.RunOnce(name)
	}
}

// await runs the jobs of mirrors until done returns nil.
func (s *mirrorSide) await(done func() error) {
	s.t.Helper()
	check(s.t, testwait.Retry(testcli.ProcessTime, 40*time.Millisecond, func() error {
		s.work("mirror-sync", "mirror-fetch")
		return done()
	}))
}

// run runs a command beside the jobs that it may wait for. It returns all that the command says, with its error.
func (s *mirrorSide) run(args ...string) (string, error) {
	var said string
	ended := make(chan error)
	go func() {
		stdout, stderr, err := testcli.RunWithStderr(s.t, append(args, "--brokers", s.Bootstrap())...)
		said = testcli.TableGaps.ReplaceAllString(stdout+stderr, " ")
		ended <- err
	}()

	for {
		select {
		case err := <-ended:
			if err != nil {
				said += err.Error()
			}
			return said, err
		case <-time.After(100 * time.Millisecond):
			s.work("mirror-fetch", "mirror-schemas", "upload")
			if slices.Contains(args, "--wait") {
				s.work("table-commit", "table-history", "table-fresh")
			}
		}
	}
}

func (s *mirrorSide) try(succeeds bool, line, pattern string) (string, error) {
	said, err := s.run(strings.Fields(line)...)
	if succeeds != (err == nil) || !regexp.MustCompile("(?s)"+pattern).MatchString(said) {
		return said, fmt.Errorf("varve %s: want success %v, and %q in\n%s", line, succeeds, pattern, said)
	}
	return said, nil
}

func (s *mirrorSide) says(line, pattern string) string {
	s.t.Helper()
	said, err := s.try(true, line, pattern)
	check(s.t, err)
	return said
}

func (s *mirrorSide) refuses(line, pattern string) string {
	s.t.Helper()
	said, err := s.try(false, line, pattern)
	check(s.t, err)
	return said
}

// awaitOutput is says for what the broker learns a moment after a command has ended.
func (s *mirrorSide) awaitOutput(line, pattern string) {
	s.t.Helper()
	s.await(func() error {
		_, err := s.try(true, line, pattern)
		return err
	})
}

// awaitStatus waits until mirror status matches a pattern, and finds problems or not.
func (s *mirrorSide) awaitStatus(healthy bool, pattern string) (said string) {
	s.t.Helper()
	s.await(func() (err error) {
		said, err = s.try(healthy, "mirror status prod", pattern)
		return err
	})
	return said
}

// followAdvice runs, as printed, the first command in a message that begins with prefix.
func (s *mirrorSide) followAdvice(message, prefix string) string {
	s.t.Helper()
	said, err := s.run(testcli.Advice(s.t, message, prefix)...)
	if err != nil {
		s.t.Fatalf("the advice in %q fails: %s", message, said)
	}
	return said
}

// send writes records, each as KEY=VALUE and in a batch of its own. KEY= is a tombstone, and =VALUE has no key.
func (s *mirrorSide) send(client *kgo.Client, topic string, partition int32, records string) (last int64) {
	s.t.Helper()
	for _, text := range strings.Fields(records) {
		key, value, _ := strings.Cut(text, "=")
		s.clock = s.clock.Add(time.Second)
		r := &kgo.Record{Topic: topic, Partition: partition, Timestamp: s.clock}
		if key != "" {
			r.Key = []byte(key)
		}
		if value != "" {
			r.Value = []byte(value)
		}
		check(s.t, client.ProduceSync(s.t.Context(), r).FirstErr())
		last = r.Offset
	}
	return last
}

// put is send to partition 0, by a client that knows no earlier topic of the name.
func (s *mirrorSide) put(topic, records string) {
	s.t.Helper()
	client := s.newClient()
	defer client.Close()
	s.send(client, topic, 0, records)
}

func (s *mirrorSide) describe(name string) (*kafkasource.Topic, error) {
	_, topics, err := kafkasource.Source{Client: s.client}.Topics(s.t.Context(), []string{name})
	topic := kafkasource.Find(topics, name)
	if err := errors.Join(err, topic.Err); err != nil {
		return nil, err
	}
	return topic, kafkasource.UpdateBounds(s.t.Context(), s.client.SeedBrokers()[0], topic.Partitions)
}

// read returns the records of each partition, as OFFSET:KEY=VALUE.
func (s *mirrorSide) read(name string, committed bool) (all [][]string, _ error) {
	topic, err := s.describe(name)
	if err != nil {
		return nil, err
	}

	for _, p := range topic.Partitions {
		info := kafkaops.PartitionInfo{TopicID: topic.ID,
			PartitionName: kafkaops.PartitionName{Topic: name, Partition: p.Number}}
		end, records := p.End, []string{}
		if committed {
			end = p.Stable
		}
		for next := p.Start; next < end; {
			got, err := kafkaops.Fetch(s.t.Context(), s.client.SeedBrokers()[0], info,
				kafkaops.FetchOptions{Offset: next, MaxBytes: 1 << 20, Committed: committed})
			if err != nil {
				return nil, err
			}
			for _, r := range got.Records {
				records = append(records, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
			}
			next = got.Next
		}
		all = append(all, records)
	}
	return all, nil
}

func (s *mirrorSide) checkHas(topic, want string) error {
	got, err := s.read(topic, true)
	if err == nil && strings.Join(got[0], " ") != want {
		return fmt.Errorf("%s has %q, want %s", topic, got[0], want)
	}
	return err
}

// has waits until partition 0 has exactly these committed records.
func (s *mirrorSide) has(topic, want string) {
	s.t.Helper()
	s.await(func() error { return s.checkHas(topic, want) })
}

// compact uploads and compacts, and removes the tombstones and markers whose time has passed.
func (s *mirrorSide) compact() { s.ExpireTombstones(s.t) }

// compactTo waits until compaction has left exactly these records of partition 0.
func (s *mirrorSide) compactTo(topic, want string) {
	s.t.Helper()
	s.await(func() error {
		s.compact()
		return s.checkHas(topic, want)
	})
}

func (s *mirrorSide) commit(group, topic string, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	check(s.t, kadm.NewClient(s.newClient()).CommitAllOffsets(s.t.Context(), group, offsets))
}

// offsetOf returns that of partition 0, or -1.
func (s *mirrorSide) offsetOf(group, topic string) int64 {
	s.t.Helper()
	offsets, err := s.admin.FetchOffsets(s.t.Context(), group)
	if o, found := offsets.Lookup(topic, 0); found && err == nil {
		return o.At
	}
	return -1
}

func (s *mirrorSide) awaitOffset(group, topic string, want int64) {
	s.t.Helper()
	s.await(func() error {
		if got := s.offsetOf(group, topic); got != want {
			return fmt.Errorf("group %s is at %d in %s, want %d", group, got, topic, want)
		}
		return nil
	})
}

// pause returns when no fetch is under way that could still append.
func (r *mirrorRig) pause() {
	r.t.Helper()
	r.says("mirror pause prod", "")
	r.awaitImage()
	r.work("mirror-fetch")
}

// awaitImage returns when the broker acts on all that commands have changed. Creating a topic waits for that.
func (r *mirrorRig) awaitImage() {
	r.t.Helper()
	name := fmt.Sprint("barrier-", time.Now().UnixNano())
	r.says("topic create "+name, "")
	r.says("topic delete "+name, "")
}

func (s *mirrorSide) checkEnd(name string, want int64) error {
	topic, err := s.describe(name)
	if err == nil && topic.Partitions[0].End != want {
		return fmt.Errorf("%s ends at %d, want %d", name, topic.Partitions[0].End, want)
	}
	return err
}

// checkMarkerGone returns an error while partition 0 has a marker or a tombstone at an offset or the next.
func (s *mirrorSide) checkMarkerGone(name string, offset int64) error {
	topic, err := s.describe(name)
	if err != nil {
		return err
	}
	resp, err := kafkaops.FetchBatches(s.t.Context(), s.client.SeedBrokers()[0],
		kafkaops.PartitionInfo{TopicID: topic.ID, PartitionName: kafkaops.PartitionName{Topic: name}},
		kafkaops.FetchOptions{Offset: offset, MaxBytes: 1 << 20})
	if err != nil {
		return err
	}

	for b, rest, err := record.Split(resp.RecordBatches); err == nil; b, rest, err = record.Split(rest) {
		if b.BaseOffset() <= offset+1 && b.Count() > 0 {
			return fmt.Errorf("%s still has offset %d", name, b.BaseOffset())
		}
	}
	return nil
}
