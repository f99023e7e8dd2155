package membership_test

import (
	"testing"

	"varve/internal/test/testcluster"
)

// TestOnlyOneBrokerIsCutOff: the network between broker 1 and Postgres breaks. Broker 2 fences
// broker 1, and takes over its groups. Broker 1 gets no new image, so it has to learn from broker 2
// that it has been replaced. Otherwise both brokers would answer for the same group.
func TestOnlyOneBrokerIsCutOff(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	one := c.start(1)
	two := c.start(2)
	await(t, "both brokers are live", func() bool { return two.sees(1) && one.sees(2) })

	one.link.Cut(testcluster.Refused)
	await(t, "broker 2 goes on without broker 1", func() bool { return !two.sees(1) })
	await(t, "broker 1 knows that it is replaced", one.node.Replaced)

	// Broker 1's image is from before the cut, and still lists broker 1 as live. So only broker 2
	// can have told broker 1 that it is replaced.
	if !one.sees(1) {
		t.Error("broker 1 learned from an image that it is fenced: then this test tests nothing")
	}

	// Broker 1 keeps asking broker 2 whether it has been replaced. Now broker 2 stops answering
	// that question. Broker 2 is still alive, and still owns the groups, so broker 1 must not take
	// them back.
	two.mute.Store(true)
	before := one.asked.Load()
	await(t, "broker 1 asks in vain", func() bool { return one.asked.Load() >= before+3 })
	if !one.node.Replaced() {
		t.Error("broker 1 got no answer, and thinks that it is no longer replaced")
	}
	two.mute.Store(false)

	one.link.Heal()
	await(t, "broker 1 is back", func() bool { return two.sees(1) && !one.node.Replaced() })
}

// TestPostgresIsAwayForAll: all brokers are cut off from Postgres for longer than the session
// timeout. So each broker asks the others whether their images still list it as live.
// All say yes, so nobody is replaced, and each broker remains the coordinator of its groups.
func TestPostgresIsAwayForAll(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	one := c.start(1)
	two := c.start(2)
	await(t, "both brokers are live", func() bool { return two.sees(1) && one.sees(2) })

	one.link.Cut(testcluster.Refused)
	two.link.Cut(testcluster.Refused)
	await(t, "both ask each other, again and again, whether they are still listed", func() bool {
		return one.asked.Load() >= 5 && two.asked.Load() >= 5
	})
	if one.node.Replaced() || two.node.Replaced() {
		t.Error("a broker gave up groups that no other broker has")
	}
}
