//go:build e2e

package upgrade

import (
	"testing"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestUpgrade replaces the brokers of a release by the new build, goes back, and forward again, as
// docs/upgrade.md says, with clients at work all the time. What was stored before each step must
// be as it was after it, whichever version stored it. Then it raises the feature level, which ends
// the way back.
func TestUpgrade(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		if !r.isNewest() {
			testenv.All(t)
		}

		released := r.program(t)
		built := testcluster.Binary(t)
		c := startRelease(t, r)
		c.placeTransactions(released)
		c.store("released", r.level)
		clients := c.startLive()
		before := c.state()
		known := before
		c.checkTransactions(before)

		schema := r.schema
		for _, step := range []struct {
			name, program string
			brokers       []int
		}{
			{"mixed", built, []int{1}}, // as long as somebody takes to decide about the others
			{"upgraded", built, []int{2, 3}},
			{"returned", released, []int{1, 2, 3}},
			{"again", built, []int{1, 2, 3}},
		} {
			c.replaceBrokers(step.program, step.brokers)
			if now := c.migrate(step.program, "up"); now < schema {
				t.Errorf("%s: the schema went back from version %d to %d", step.name, schema, now)
			} else {
				schema = now
			}

			if step.program == built {
				c.checkLevelWaits(r, step.name == "mixed")
			}
			if step.program == built && r.level < feature.ShareGroups {
				c.checkQueuesRefused(step.brokers)
			}
			c.repeatBatches(step.name)
			if step.program == released {
				before.forgetNewDefaults(known)
			}
			compare(t, step.name, before, c.state())
			clients.check(step.name)
			c.judgeLogs()
			if t.Failed() {
				t.FailNow() // what follows would only say it again
			}

			// What one version writes, the other must read. CI has each of them write once.
			if testenv.IsAll() || step.name == "upgraded" {
				c.store(step.name, r.level)
				before = c.state()
			}
		}

		c.raiseLevel(r)
		c.checkQueuesWork()
		clients.end()
		c.compareStatus(released, built)
		c.compareDumps(r, released, built)
		c.judgeLogs()
		if r.level < feature.Newest {
			c.checkRefused(r)
		}
	})
}
