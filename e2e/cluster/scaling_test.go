//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// beginIdentical is begin for three brokers without a node.id, which wait seconds where the
// defaults wait minutes.
func beginIdentical(t *testing.T, options ...testcluster.ClusterOption) *scene {
	t.Helper()
	return begin(t, 3, append(options, testcluster.AutoIDs(), testcluster.Set("varve.replace.after.ms", "3000"),
		testcluster.Set("varve.metadata.standby.lag.ms", "500"))...)
}

// TestEveryBrokerIsReplaced kills each broker for good, and starts an empty one with the same
// configuration file. Nobody runs a command. In the end only the bucket has the first records.
func TestEveryBrokerIsReplaced(t *testing.T) {
	testenv.All(t)
	s := beginIdentical(t)
	s.perform(func(int) {
		for i, b := range s.Brokers() {
			old := s.NodeID(t, i+1)
			b.Kill(t)
			if err := os.RemoveAll(s.LogDir(i + 1)); err != nil {
				t.Fatal(err)
			}
			b.Start(t)
			if s.NodeID(t, i+1) == old {
				t.Fatalf("an empty broker has the id %d of a dead one", old)
			}
			s.awaitLayout("replaced", func(map[int32]int, map[int32]int) bool { return true })
			s.awaitAcks("after a replacement")
			if b.Metric(t, "varve_replica_bootstraps_total") == 0 {
				t.Errorf("the successor of broker %d has copied all history", old)
			}
		}
		s.awaitBalanced()
	})
	s.end()
}

// TestScaleOutAndIn adds two brokers to three, and then drains two of the first three. The
// throttle is below what is written to the partitions of a new broker.
func TestScaleOutAndIn(t *testing.T) {
	testenv.All(t)
	s := beginIdentical(t, testcluster.OneSeed(), testcluster.Set("varve.balance.rate.bytes", "1000000"))
	s.perform(func(int) {
		s.Add(t)
		s.Add(t)
		s.awaitBalanced()
		s.heal()

		ctx, cancel := context.WithTimeout(t.Context(), wait)
		defer cancel()
		out, err := exec.CommandContext(ctx, testcluster.Binary(t), "cluster", "drain", fmt.Sprint(s.NodeID(t, 2)),
			fmt.Sprint(s.NodeID(t, 3)), "--config", s.config()).CombinedOutput()
		t.Logf("varve cluster drain:\n%s", out)
		if err != nil {
			t.Fatal(err)
		}
		s.judgeLogs()
		s.Remove(t, 3)
		s.Remove(t, 2)
		s.awaitBalanced()
	})
	s.end()
}

func (s *scene) config() string { return filepath.Join(s.Broker(1).Dir, "varve.properties") }

// awaitBalanced waits until the cluster is healthy, and its brokers differ by at most one replica
// and one leadership.
func (s *scene) awaitBalanced() {
	s.t.Helper()
	even := func(counts map[int32]int) bool {
		all := slices.Collect(maps.Values(counts))
		return slices.Max(all)-slices.Min(all) <= 1
	}
	s.awaitLayout("balanced", func(replicas, leaders map[int32]int) bool { return even(replicas) && even(leaders) })
	testcluster.Eventually(s.t, wait, func() error {
		code, out := status(s.t, "--config", s.config())
		if code == 0 {
			return nil
		}
		s.pass(time.Second) // each try is a process
		return fmt.Errorf("varve cluster status:\n%s", out)
	})
}

// awaitLayout waits until each partition has three replicas, all in sync on running brokers, and ok
// accepts the counts by broker.
func (s *scene) awaitLayout(what string, ok func(replicas, leaders map[int32]int) bool) {
	s.t.Helper()
	begun := time.Now()
	none := map[int32]int{}
	for i := range s.Brokers() {
		none[s.NodeID(s.t, i+1)] = 0
	}
	testcluster.Eventually(s.t, wait, func() error {
		replicas, leaders := maps.Clone(none), maps.Clone(none)
		m := s.metadata()
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if len(p.Replicas) != 3 || len(p.ISR) != 3 {
					return fmt.Errorf("%s-%d: ISR %v of %v", *t.Topic, p.Partition, p.ISR, p.Replicas)
				}
				leaders[p.Leader]++
				for _, id := range p.Replicas {
					replicas[id]++
				}
			}
		}
		if len(m.Topics) != len(s.topics) || len(replicas)+len(leaders) != 2*len(none) || !ok(replicas, leaders) {
			return fmt.Errorf("not %s: replicas %v, leaders %v", what, replicas, leaders)
		}
		return nil
	})
	s.t.Logf("%s %v later", what, time.Since(begun).Round(10*time.Millisecond))
}
