//go:build e2e

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

const outageTopic = "outage"

// TestConsumersOutlastPostgres has consumers with sessions of 10 s read on through 60 s without
// Postgres. None loses its assignment, then or afterwards, and all commit again.
func TestConsumersOutlastPostgres(t *testing.T) {
	testenv.All(t)
	if *against == "kafka" {
		t.Skip("Kafka has no Postgres")
	}
	for name, begin := range map[string]func(*testcluster.Cluster) (end func()){
		"stopped": func(c *testcluster.Cluster) func() {
			c.Postgres.Stop()
			return c.Postgres.Start
		},
		"packets dropped": func(c *testcluster.Cluster) func() {
			for i := range c.Brokers() {
				c.Metadata(i + 1).Cut(testcluster.Silent)
			}
			return func() {
				for i := range c.Brokers() {
					c.Metadata(i + 1).Heal()
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testcluster.StartCluster(t, t.TempDir(), 3, testcluster.Proxies(), testcluster.Settings(
				"group.consumer.min.session.timeout.ms=10000", "group.consumer.session.timeout.ms=10000",
				"group.consumer.min.heartbeat.interval.ms=3000", "group.consumer.heartbeat.interval.ms=3000"))
			load := startOutageLoad(t, c.Bootstrap())
			load.run("before the outage", time.Second)
			load.awaitCommits()

			end := begin(c)
			load.run("during the outage", time.Minute)
			end()

			load.run("after the outage", 20*time.Second) // a session that the outage has used up would end now
			load.awaitCommits()
		})
	}
}

// outageLoad is a producer, and a group of one consumer for each library, protocol and commit style.
type outageLoad struct {
	t        *testing.T
	client   *kgo.Client
	groups   map[string]*program
	produced []string
}

// outageGroups returns the names of a library's groups. The commit styles are: automatic with the
// default interval, automatic every 100 ms, and asynchronous after each poll.
func outageGroups(library string) (groups []string) {
	for _, protocol := range []string{"classic", "consumer"} {
		for _, style := range []string{"default", "frequent", "async"} {
			groups = append(groups, library+"."+protocol+"."+style)
		}
	}
	return groups
}

func startOutageLoad(t *testing.T, addr string) *outageLoad {
	makeTopic(t, addr, outageTopic, 3, nil)
	l := &outageLoad{t: t, client: franz(t, addr, kgo.DefaultProduceTopic(outageTopic)), groups: map[string]*program{}}
	t.Cleanup(l.client.Close)

	for library, command := range map[string][]string{
		"java":       {"java", "OutageConsumers", addr, outageTopic},
		"librdkafka": {"python", "outage_consumers", addr, outageTopic},
	} {
		p, err := startScript(t, library, slices.Concat(command, outageGroups(library)), nil)
		if err != nil {
			t.Fatalf("%s: %v", library, err)
		}
		for _, group := range outageGroups(library) {
			l.groups[group] = p
		}
	}
	for _, group := range outageGroups("franz-go") {
		l.groups[group] = startFranzConsumer(t, addr, group)
	}
	return l
}

// startFranzConsumer does in this process what the programs of the other libraries do.
func startFranzConsumer(t *testing.T, addr, group string) *program {
	p := &program{records: map[string][]string{}}
	revoked := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		if len(partitions) > 0 {
			p.add(group+".events", fmt.Sprint("revoked ", partitions))
		}
	}
	opts := []kgo.Opt{kgo.WithContext(t.Context()), kgo.ConsumerGroup(group), kgo.ConsumeTopics(outageTopic),
		kgo.SessionTimeout(10 * time.Second), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked)}
	if strings.Contains(group, ".consumer.") {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	async := strings.HasSuffix(group, ".async")
	if async {
		opts = append(opts, kgo.DisableAutoCommit())
	} else if strings.HasSuffix(group, ".frequent") {
		opts = append(opts, kgo.AutoCommitInterval(100*time.Millisecond))
	}

	cl := franz(t, addr, opts...)
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		defer cl.Close()
		for ctx := t.Context(); ctx.Err() == nil; {
			fetches := cl.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) { p.add(group+".events", err.Error()) })
			fetches.EachRecord(func(r *kgo.Record) { p.add(group, string(r.Value)) })
			if async {
				cl.CommitOffsets(ctx, cl.UncommittedOffsets(), nil)
			}
		}
	})
	return p
}

// run produces for the duration, and ends the test unless each consumer then gets all records once,
// and has never had a revocation or an error.
func (l *outageLoad) run(when string, duration time.Duration) {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	ctx, cancel := context.WithTimeout(l.t.Context(), duration+patience)
	defer cancel()
	for end := time.Now().Add(duration); time.Now().Before(end); <-tick.C {
		value := strconv.Itoa(len(l.produced))
		if err := l.client.ProduceSync(ctx, kgo.KeyStringRecord(value, value)).FirstErr(); err != nil {
			l.t.Fatalf("producing %s: %v", when, err)
		}
		l.produced = append(l.produced, value)
	}

	var checks sync.WaitGroup
	for group, p := range l.groups {
		checks.Go(func() {
			_, err := p.await(l.produced, group)
			got, events := len(p.got(group)), p.got(group+".events")
			if err != nil || got != len(l.produced) || len(events) > 0 {
				l.t.Errorf("%s, %s has %d of %d records, and reports %q", when, group, got, len(l.produced), events)
			}
		})
	}
	checks.Wait()
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// awaitCommits waits until each group has committed all records, for as long as it makes progress:
// franz-go sends each commit that it has queued during the outage, one at a time.
func (l *outageLoad) awaitCommits() {
	for group := range l.groups {
		for committed := 0; committed < len(l.produced); {
			err := testwait.Retry(patience, time.Second, func() error {
				offsets, err := kadm.NewClient(l.client).FetchOffsets(l.t.Context(), group)
				sum := 0
				offsets.Each(func(o kadm.OffsetResponse) { sum += int(o.At) })
				if sum <= committed {
					return errors.Join(fmt.Errorf("%s has committed %d of %d", group, sum, len(l.produced)), err)
				}
				committed = sum
				return nil
			})
			if err != nil {
				l.t.Fatal(err)
			}
		}
	}
}
