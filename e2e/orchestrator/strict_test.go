//go:build e2e

package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config"
	"varve/internal/test/testcluster"
)

// yieldWait bounds how long partitions take no writes beside a broker that reaches the bucket.
const yieldWait = 2 * time.Minute

// prepare does what precedes the fault and the action of s.
func (l *load) prepare(s step) {
	switch s.preparation {
	case alterSettings:
		l.alterSettings(plain)
		l.alterSettings(transacted)
	case bucketRefuses:
		l.cutOffFromBucket(s, testcluster.Refused)
	case bucketIsSilent:
		l.cutOffFromBucket(s, testcluster.Silent)
	}
}

// cutOffFromBucket keeps one leader from the bucket until all partitions take writes without it.
func (l *load) cutOffFromBucket(s step, how testcluster.Cut) {
	if l.plan.replicas > 1 {
		l.awaitHealthy() // or else too few replicas may rightly block writes
	}
	l.scaleOut(2)
	l.must(l.writeToProbed(timeout))
	l.must(l.awaitCommits(timeout))

	m := l.firstLeader(s.order)
	l.logf("cut %d off from the bucket", m)
	l.disturbed = true
	l.bucketLink.Cut(how, l.Broker(m).Pid())
	defer l.bucketLink.Heal()

	if err := l.writeToProbed(yieldWait); err != nil {
		l.t.Fatalf("%s no writes for %v while only %d is cut off from the bucket: %v", now(), yieldWait, m, err)
	}
	if err := l.awaitCommits(yieldWait); err != nil {
		l.t.Fatalf("%s no commits for %v while only %d is cut off from the bucket: %v", now(), yieldWait, m, err)
	}
	l.must(l.probe("/livez", []int{m}))
	l.logf("the partitions take writes, and %d gets the bucket back", m)
}

// firstLeader returns the first machine in order that leads a partition of the topic probed.
func (l *load) firstLeader(order []int) (leader int) {
	admin := kadm.NewClient(l.client())
	defer admin.Close()
	l.eventually(func(ctx context.Context) error {
		topics, err := admin.ListTopics(ctx, probed)
		if err != nil {
			return err
		}
		for _, m := range l.running(order) {
			leads := func(p kadm.PartitionDetail) bool { return p.Leader == l.NodeID(l.t, m) }
			if slices.ContainsFunc(topics[probed].Partitions.Sorted(), leads) {
				leader = m
				return nil
			}
		}
		return fmt.Errorf("no running broker leads a partition of %s", probed)
	})
	return leader
}

// writeToProbed returns an error unless each partition of the topic probed acknowledges a new record in time.
func (l *load) writeToProbed(within time.Duration) error {
	// An idempotent producer would outlast its context.
	cl := l.client(kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), within)
	defer cancel()

	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: probed, Partition: p, Value: []byte("probe")})
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

// alterSettings changes a topic's retention as tools do that know nothing of its replication path. None of their
// requests may take it off the bucket path, or give it a fallback.
func (l *load) alterSettings(topic string) {
	const retention, day, twoDays = "retention.ms", "86400000", "172800000"
	l.scaleOut(1)
	admin := kadm.NewClient(l.client())
	defer admin.Close()

	all := []kadm.AlterConfig{{Name: retention, Value: new(day)}}
	for name, value := range l.plan.configs {
		if !strings.HasPrefix(name, "varve.") {
			all = append(all, kadm.AlterConfig{Name: name, Value: &value})
		}
	}
	set := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: retention, Value: new(twoDays)}}
	var deleted []kadm.AlterConfig
	for _, name := range []string{retention, config.ReplicationPath, config.ReplicationFallback} {
		deleted = append(deleted, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	original := l.awaitSettings(admin, topic, func(got map[string]string) bool {
		return got[retention] != day && got[retention] != twoDays
	})

	for _, change := range []struct {
		name      string
		send      func(context.Context, []kadm.AlterConfig, ...string) (kadm.AlterConfigsResponses, error)
		configs   []kadm.AlterConfig
		retention string
	}{
		{"AlterConfigs", admin.AlterTopicConfigsState, all, day},
		{"IncrementalAlterConfigs that sets", admin.AlterTopicConfigs, set, twoDays},
		{"IncrementalAlterConfigs that deletes", admin.AlterTopicConfigs, deleted, original[retention]},
	} {
		l.eventually(func(ctx context.Context) error {
			responses, err := change.send(ctx, change.configs, topic)
			if err != nil {
				return err
			}
			response, err := responses.On(topic, nil)
			return errors.Join(err, response.Err)
		})

		// The retention tells whether the broker that answers knows of the change.
		got := l.awaitSettings(admin, topic, func(got map[string]string) bool {
			return got[retention] == change.retention
		})
		path, fallback := got[config.ReplicationPath], got[config.ReplicationFallback]
		if path != "bucket" || fallback != "none" {
			l.t.Fatalf("after %s, %s has the path %q and the fallback %q", change.name, topic, path, fallback)
		}
	}
	l.logf("%s is still on the bucket path, without a fallback", topic)
}

// awaitSettings returns a topic's effective settings, once they are wanted.
func (l *load) awaitSettings(admin *kadm.Client, topic string, wanted func(map[string]string) bool) map[string]string {
	got := map[string]string{}
	l.eventually(func(ctx context.Context) error {
		described, err := admin.DescribeTopicConfigs(ctx, topic)
		if err != nil {
			return err
		}
		settings, err := described.On(topic, nil)
		if err := errors.Join(err, settings.Err); err != nil {
			return err
		}

		clear(got)
		for _, c := range settings.Configs {
			got[c.Key] = c.MaybeValue()
		}
		if !wanted(got) {
			return fmt.Errorf("%s has the settings %v", topic, got)
		}
		return nil
	})
	return got
}

// eventually repeats a request until it succeeds. Brokers may be gone, or about to be replaced.
func (l *load) eventually(request func(context.Context) error) {
	testcluster.Eventually(l.t, timeout, func() error {
		ctx, cancel := context.WithTimeout(l.t.Context(), requestTimeout)
		defer cancel()
		return request(ctx)
	})
}
