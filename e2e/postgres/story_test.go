//go:build e2e

package postgres

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

const (
	topic      = "flights"
	partitions = 6
	group      = "readers"
	setting    = "retention.ms"
	retention  = "86400000"
	batch      = 300 // records at a time
)

// A story is what a user does with three brokers.
type story struct {
	*testcluster.Cluster
	t        *testing.T
	admin    *kadm.Client
	sent     []string // the values of all records
	consumed int      // how many of them the group has committed
}

// begin starts the brokers on a server, whose database is empty.
func begin(t *testing.T, s *server, options ...testcluster.ClusterOption) *story {
	t.Helper()
	options = append([]testcluster.ClusterOption{testcluster.Postgres(s.Private),
		testcluster.Set("varve.metadata.url", s.url.String())}, options...)
	st := &story{t: t, Cluster: testcluster.StartCluster(t, t.TempDir(), 3, options...)}
	st.admin = kadm.NewClient(st.connect())
	return st
}

func (s *story) connect(options ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(s.Bootstrap(), ",")...),
		kgo.MetadataMinAge(100 * time.Millisecond)}, options...)...)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

// tell goes through the whole story.
func (s *story) tell() {
	s.t.Helper()
	s.useTopic()
	s.loseBroker()
	s.restart()
}

// useTopic makes a topic, writes and reads it, and changes its configuration.
func (s *story) useTopic() {
	s.t.Helper()
	_, err := s.admin.CreateTopic(s.context(), partitions, 3, map[string]*string{setting: new("-1")}, topic)
	s.must(err)
	s.produce()
	s.consume()
	s.configure(retention)
}

// loseBroker kills a broker, goes on without it, and starts it again.
func (s *story) loseBroker() {
	s.t.Helper()
	killed := s.killLeader()
	s.produce()
	s.consume()
	s.readAll()
	s.Broker(killed).Start(s.t)
	s.awaitHealth()
}

// endIdleSessions has Postgres end the sessions that the brokers are not using. A broker rightly
// reports the loss of one that it is setting up, or in which it has just begun a transaction,
// although Postgres shows both as idle. So new sessions are spared, and the brokers are paused.
func (s *story) endIdleSessions(on *server) {
	s.t.Helper()
	admin := testpg.Connect(s.t, on.admin)
	began := testpg.Value[time.Time](s.t, admin, `SELECT now()`)
	admin.Exec(s.t, `SELECT pg_sleep(1)`) // for the logins that have begun

	for _, b := range s.Brokers() {
		b.Pause(s.t)
	}
	admin.Exec(s.t, `SELECT pg_sleep(0.1)`) // for the statements that are on their way
	ended := testpg.Value[int](s.t, admin, `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE usename = 'streams' AND state = 'idle' AND backend_start < $1`, began)

	for _, b := range s.Brokers() {
		b.Resume(s.t)
	}
	if ended == 0 {
		s.t.Fatal("the brokers had no idle session")
	}
}

// restart restarts all brokers: Postgres has kept all that they need.
func (s *story) restart() {
	s.t.Helper()
	s.StopAll(s.t)
	s.StartAll(s.t)
	s.awaitHealth()
	s.readAll()
	s.produce()
	s.consume()
	s.expectSetting(retention)
}

// produce sends a batch of records, which all in-sync replicas have to acknowledge.
func (s *story) produce() {
	s.t.Helper()
	client := s.connect(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	var records []*kgo.Record
	for range batch {
		value := strconv.Itoa(len(s.sent))
		s.sent = append(s.sent, value)
		records = append(records, kgo.StringRecord(value))
	}
	s.must(client.ProduceSync(s.context(), records...).FirstErr())
}

// consume has a group read what it has not read yet, and commit that.
func (s *story) consume() {
	s.t.Helper()
	client := s.connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	s.expect(client, s.sent[s.consumed:])
	s.must(client.CommitUncommittedOffsets(s.context()))
	s.consumed = len(s.sent)
}

// readAll reads the topic from its beginning.
func (s *story) readAll() {
	s.t.Helper()
	client := s.connect(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	s.expect(client, s.sent)
}

// expect polls until as many records came as values are wanted, and compares them.
func (s *story) expect(client *kgo.Client, want []string) {
	s.t.Helper()
	ctx := s.context()
	var got []string
	for len(got) < len(want) {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("%d records of %d within %v: %v", len(got), len(want), wait, fetches.Err())
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	slices.Sort(got)
	if sorted := slices.Sorted(slices.Values(want)); !slices.Equal(got, sorted) {
		s.t.Fatalf("%d records came, and not the %d that were wanted", len(got), len(want))
	}
}

// configure changes a configuration of the topic.
func (s *story) configure(value string) {
	s.t.Helper()
	answers, err := s.admin.AlterTopicConfigs(s.context(), []kadm.AlterConfig{{Name: setting, Value: &value}}, topic)
	s.must(err)
	for _, a := range answers {
		s.must(a.Err)
	}
	s.expectSetting(value)
}

func (s *story) expectSetting(want string) {
	s.t.Helper()
	testcluster.Eventually(s.t, wait, func() error {
		described, err := s.admin.DescribeTopicConfigs(s.context(), topic)
		if err != nil {
			return err
		}
		for _, c := range described[0].Configs {
			if c.Key == setting && c.MaybeValue() != want {
				return fmt.Errorf("%s is %s, not %s", setting, c.MaybeValue(), want)
			}
		}
		return described[0].Err
	})
}

// killLeader kills the leader of partition 0, and waits until others lead all partitions.
func (s *story) killLeader() (killed int) {
	s.t.Helper()
	leaders := func() (ids []int32, err error) {
		topics, err := s.admin.ListTopics(s.context(), topic)
		if err != nil {
			return nil, err
		}
		for _, p := range topics[topic].Partitions.Sorted() {
			ids = append(ids, p.Leader)
		}
		return ids, nil
	}
	before, err := leaders()
	s.must(err)

	killed = int(before[0])
	died := time.Now()
	s.Broker(killed).Kill(s.t)
	testcluster.Eventually(s.t, wait, func() error {
		now, err := leaders()
		if err == nil && (slices.Contains(now, before[0]) || slices.Contains(now, -1)) {
			err = fmt.Errorf("broker %d is dead, and the leaders are %v", killed, now)
		}
		return err
	})
	s.t.Logf("others lead %v after the death of a broker", time.Since(died).Round(10*time.Millisecond))
	return killed
}

// awaitHealth waits until `varve cluster status` finds nothing wrong: all replicas are in sync.
func (s *story) awaitHealth() {
	s.t.Helper()
	config := filepath.Join(s.Broker(1).Dir, "varve.properties")
	testcluster.Eventually(s.t, wait, func() error {
		if status, printed := varve(s.t, "cluster", "status", "--config", config); status != 0 {
			return fmt.Errorf("varve cluster status: exit status %d\n%s", status, printed)
		}
		return nil
	})
}

// expectNoOutage fails if a broker took its Postgres for unavailable, or for one that has forgotten
// something.
func (s *story) expectNoOutage() {
	s.t.Helper()
	for i, b := range s.Brokers() {
		for line := range strings.Lines(b.LogText(s.t)) {
			if strings.Contains(line, "metadata database") || strings.Contains(line, "ALARM") {
				s.t.Errorf("broker %d said: %s", i+1, line)
			}
		}
	}
}

// context ends a step that takes too long.
func (s *story) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), wait)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *story) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
