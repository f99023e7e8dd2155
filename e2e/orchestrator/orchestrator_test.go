//go:build e2e

package orchestrator

import (
	"cmp"
	"flag"
	"runtime"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// sequencesPerCore leaves CPU time for each sequence's Postgres, its clients and up to five brokers. With three on slow
// cores, logins to Postgres time out in sequences that have no fault.
const sequencesPerCore = 2

var (
	sequences  = flag.Int("sequences", 0, "how many sequences run (default 10 of each kind, in CI 5 in all)")
	steps      = flag.Int("steps", 0, "steps of a sequence (default 6, in CI 2)")
	firstSeed  = flag.Uint64("seed", 0, "seed of the first sequence (default VARVE_TEST_SEED, or 1)")
	concurrent = flag.Int("concurrent", sequencesPerCore*runtime.NumCPU(), "how many sequences run at once")
	patient    = flag.Bool("patient", false, "after a scale-in, wait for varve.replace.after.ms instead of scaling out")
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// ciSeeds replace all brokers within two steps: with a stalled bucket, without node.id and with Postgres stalled,
// and with full disks before a kill.
var ciSeeds = []uint64{3, 4, 11}

// ciEphemeralSeeds have one replica. With node.id, one broker loses the bucket, two are killed, settings are changed,
// and all are cut off from Postgres. Without, settings are changed, two are cut off, and then all are killed.
var ciEphemeralSeeds = []uint64{1, 26}

const ciSteps = 2

func TestCICutsABrokerOffFromTheBucketAndChangesSettings(t *testing.T) {
	t.Parallel()
	has := map[preparation]bool{}
	for _, seed := range ciEphemeralSeeds {
		for _, s := range drawEphemeral(seed, ciSteps).steps {
			has[s.preparation] = true
		}
	}
	if !has[bucketRefuses] || !has[alterSettings] {
		t.Errorf("the sequences have only %v", has)
	}
}

func seeds(t *testing.T, ciSeeds []uint64) (all []uint64) {
	first := *firstSeed
	if first == 0 {
		first = testenv.Seed(t)
	}
	if !testenv.IsAll() && first == 1 && *sequences == 0 {
		return ciSeeds
	}
	for i := range cmp.Or(*sequences, testenv.Size(len(ciSeeds), 10)) {
		all = append(all, first+uint64(i))
	}
	return all
}

func TestCarelessOrchestrator(t *testing.T) {
	testenv.CI(t)

	var plans []plan
	length := cmp.Or(*steps, testenv.Size(ciSteps, 6))
	for _, seed := range seeds(t, ciSeeds) {
		plans = append(plans, draw(seed, length))
	}
	for _, seed := range seeds(t, ciEphemeralSeeds) {
		plans = append(plans, drawEphemeral(seed, length))
	}

	// Sequences mostly wait, and t.Parallel would run only one per core.
	var running sync.WaitGroup
	slots := make(chan struct{}, *concurrent)
	for _, p := range plans {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(p.name(), func(t *testing.T) { play(t, p) })
		})
	}
	running.Wait()
}

func play(t *testing.T, p plan) {
	c := newCluster(t, p)
	c.start([]int{1, 2, 3})
	l := startLoad(c, p)
	c.awaitHealthy()

	for i, s := range p.steps {
		c.logf("step %d: %v", i+1, s)
		l.prepare(s)
		c.startFault(s)
		c.act(s)
		c.fault.Wait()
		c.must(c.probe("/livez", c.running(machines)))
		if !s.hasty && len(c.running(machines)) > 0 {
			// Too few replicas, or a kept disk that is away, may rightly block writes.
			if err := l.awaitCommits(stepWait); err != nil {
				c.logf("the load is blocked: %v", err)
			}
		}
	}

	c.awaitHealthy()
	l.check()
	c.awaitHealthy() // a loss may be reported late
}

func (c *cluster) act(s step) {
	running := c.running(s.order)
	chosen := firstN(running, s.n)
	switch s.action {
	case idle:
	case replace:
		c.stop(chosen)
		c.start(chosen)
	case roll:
		for _, m := range chosen {
			c.stop([]int{m})
			c.start([]int{m})
		}
	case surge:
		added := firstN(c.stopped(s.order), len(chosen))
		c.start(added)
		c.stop(chosen[:len(added)])
	case scale:
		c.stop(firstN(running, len(running)-s.n))
		c.start(firstN(c.stopped(s.order), s.n-len(running)))
	case kill:
		c.awaitHealthy()
		c.killAndWipe(chosen)
		c.start(chosen)
	case crash:
		c.killAndWipe(chosen)
		c.start(chosen)
	case vanish:
		c.killAndWipe(chosen)
	case pause:
		c.replaceWhileAbsent(s, chosen, func(m int) { c.Broker(m).Pause(c.t) }, func(m int) { c.Broker(m).Resume(c.t) })
	case cutOff:
		c.replaceWhileAbsent(s, chosen, func(m int) { c.links[m].Cut(testcluster.Silent) },
			func(m int) { c.links[m].Heal() })
	}
	c.peak = max(c.peak, len(c.running(machines)))
}

func (c *cluster) killAndWipe(chosen []int) {
	c.disturbed = true
	c.logf("kill and wipe %v", chosen)
	c.must(atOnce(chosen, func(m int) error { return c.Broker(m).TryKill() }))
	for _, m := range chosen {
		c.wipe(m)
	}
	c.updateService()
}

// replaceWhileAbsent starts spare machines while the chosen ones seem dead. These come back as former leaders.
func (c *cluster) replaceWhileAbsent(s step, chosen []int, begin, end func(m int)) {
	c.disturbed = true
	over := time.After(s.absence)
	for _, m := range chosen {
		begin(m)
	}
	c.start(firstN(c.stopped(s.order), len(chosen)))

	<-over
	for _, m := range chosen {
		end(m)
	}
}

func firstN(all []int, n int) []int { return all[:max(0, min(n, len(all)))] }
