package scenario

import (
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// An undoing is a command that makes a topic, and what the cluster has around it.
type undoing struct {
	command typedCommand
	before  string
	after   string
	settled string // after the command, when nothing can be restored any more
}

// Topic payments has two partitions, and retention has removed a segment of each. Topic orders is
// deleted, and a group had read it.
const (
	withOrders = "deleted orders: 0-20; "
	payments   = "payments: 10-40 (removed 0-10) 10-20 (removed 0-10)"
)

var undoings = map[string]undoing{
	// Partition 0 is cut inside a compressed batch, and partition 1 where it ends.
	"fork": {
		command: "topic fork payments check --offset 1:20 --at " +
			typedCommand(testfault.Stamp(25).Format(time.RFC3339)),
		before:  withOrders + payments,
		after:   "check: 10-25 10-20; " + withOrders + payments,
		settled: "check: 10-25 10-20; payments: 10-40 10-20",
	},
	"records": {
		command: "topic restore payments --records --as again",
		before:  withOrders + payments,
		after:   "again: 0-10 0-10; " + withOrders + payments,
		settled: "again: 0-10 0-10; payments: 10-40 10-20",
	},
	"topic": {
		command: "topic restore orders",
		before:  withOrders + payments,
		after:   "orders: 0-20; " + payments,
		settled: "orders: 0-20; payments: 10-40 10-20",
	},
}

// newUndoCluster returns a cluster with these topics, and what brings them back.
func newUndoCluster(t *testing.T) (c *testfault.Cluster, rewind func(*testing.T)) {
	t.Helper()
	c = newFaultCluster(t)
	c.Create(t, "orders", 1)
	c.Upload(t, "orders", 0, 2)
	c.SQL.Exec(t, `INSERT INTO grp (group_id, shard) VALUES ('billing', 0);
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT 'billing', topic_id, 0, 7, 0, '', now() FROM topic`)
	c.Delete(t, "orders")

	c.Create(t, "payments", 2)
	c.Upload(t, "payments", 0, 4)
	c.Upload(t, "payments", 1, 2)
	c.Expire(t, "payments", 0)
	c.Expire(t, "payments", 1)
	return c, c.Mark(t)
}

// wantWhole checks the cluster after the command, at once and when the sweeper has had its time.
func (u undoing) wantWhole(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	c.Want(t, u.after)
	c.WantSettled(t, u.settled)

	offsets := testpg.Value[int](t, c.SQL, `SELECT count(*) FROM grp_offset WHERE off = 7`)
	if ordersAreBack := strings.HasPrefix(u.settled, "orders"); ordersAreBack && offsets != 1 {
		t.Error("the topic is back without the offset of its group")
	}
}

// TestFaultsWhileATopicIsMade: each write of a command fails in each way. The topic is there whole,
// or not at all. The operator repeats the command, which makes the topic or says that it is there.
// What the first attempt has left goes by itself.
func TestFaultsWhileATopicIsMade(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	c, rewind := newUndoCluster(t)
	for name, u := range undoings {
		t.Run(name, func(t *testing.T) {
			testfault.Each(t, testfault.Failures, func(t *testing.T, p *testfault.Process) {
				rewind(t)
				err := u.command.runAs(t, p, c.URL, c.Bucket, nil)
				if err == nil {
					u.wantWhole(t, c)
					return
				}

				if c.Want(t, u.before, u.after) == u.before {
					u.command.mustRun(t, c)
				} else {
					// After the commit, a fault can still hit the wait for the partitions.
					if !strings.Contains(err.Error(), "is restored, but its partitions may be offline") {
						wantError(t, err, "may have been made")
					}
					wantError(t, u.command.run(t.Context(), c.URL, c.Bucket), "already exists")
				}
				u.wantWhole(t, c)
			})
		})
	}
}

// TestTwoOperatorsMakeATopic: before each write of one operator's command, another one runs all of
// the same command. Only one of them succeeds.
func TestTwoOperatorsMakeATopic(t *testing.T) {
	testenv.All(t)
	c, rewind := newUndoCluster(t)
	for name, u := range undoings {
		t.Run(name, func(t *testing.T) {
			testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
				rewind(t)
				overtaken := false
				err := u.command.runAs(t, p, c.URL, c.Bucket, func() {
					// The first operator may have committed, and be waiting for the partitions.
					if c.Want(t, u.before, u.after) == u.after {
						wantError(t, u.command.run(t.Context(), c.URL, c.Bucket), "already exists")
						return
					}
					u.command.mustRun(t, c)
					overtaken = true
				})
				if overtaken && err == nil {
					t.Error("both operators were told that they have made the topic")
				}
				if !overtaken && err != nil {
					t.Errorf("neither operator was told that they have made the topic: %v", err)
				}
				u.wantWhole(t, c)
			})
		})
	}
}

// TestASlowCommand: one write takes hours, or days. Meanwhile the original is merged or loses a
// segment, and brokers sweep. The command makes a whole topic, or none.
func TestASlowCommand(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	const (
		hours = 3 * time.Hour // less than commands hold what they need
		days  = 3 * testfault.Undelete
	)
	merge := func(t *testing.T, c *testfault.Cluster) { c.Merge(t, "payments", 0) }
	expire := func(t *testing.T, c *testfault.Cluster) { c.Expire(t, "payments", 0) }
	remove := func(t *testing.T, c *testfault.Cluster) { c.Delete(t, "payments") }

	c, rewind := newUndoCluster(t)
	for name, story := range map[string]struct {
		command   typedCommand
		meanwhile func(*testing.T, *testfault.Cluster)
		takes     time.Duration
		made      []string // what the new topic may have
	}{
		"fork and merge": {undoings["fork"].command, merge, hours, []string{"check: 10-25 10-20"}},
		"fork and retention": {undoings["fork"].command, expire, hours,
			[]string{"check: 10-25 10-20", "check: 20-25 10-20", "check: 20-25 (removed 10-20) 10-20"}},
		"fork and deletion":   {undoings["fork"].command, remove, days, []string{"check: 10-25 10-20"}},
		"records that expire": {undoings["records"].command, merge, days, []string{"again: 0-10 0-10"}},
	} {
		t.Run(name, func(t *testing.T) {
			testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
				rewind(t)
				err := story.command.runAs(t, p, c.URL, c.Bucket, func() {
					awaitNoTransaction(t, c)
					story.meanwhile(t, c)
					for range 2 {
						c.Pass(t, story.takes/2)
						c.Sweep(t)
					}
				})

				// The new topic comes first by its name.
				first, _, _ := strings.Cut(c.Read(t), ";")
				if made := slices.Contains(story.made, first); made != (err == nil) || !made && isNew(first) {
					t.Fatalf("the command returns %v, and the first topic is %q", err, first)
				}

				// An object stays that arrives after the sweeper has given it up.
				if strays := c.Settle(t); len(strays) > 0 && story.takes == hours {
					t.Errorf("nobody needs these objects, and they stay: %q", strays)
				}
				c.Read(t)
			})
		})
	}
}

// awaitNoTransaction waits until a stalled command has ended the transactions of its other
// partitions. Those lock segments in another order than Cluster.Pass does.
func awaitNoTransaction(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	testwait.Until(t, processTime, "the command has no transaction", func() bool {
		return testpg.Value[bool](t, c.SQL, `SELECT NOT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
				AND xact_start IS NOT NULL)`)
	})
}

// isNew reports whether a text of Cluster.Read is about a topic that a command of undoings makes.
func isNew(topic string) bool {
	return strings.HasPrefix(topic, "check:") || strings.HasPrefix(topic, "again:")
}

// TestUndoInABucketThatListsLate: the store lists none of its objects yet. Each command makes a
// whole topic all the same.
func TestUndoInABucketThatListsLate(t *testing.T) {
	testenv.CI(t)
	c, rewind := newUndoCluster(t)
	for name, u := range undoings {
		t.Run(name, func(t *testing.T) {
			rewind(t)
			for _, key := range c.Bucket.Keys("") {
				c.Bucket.Unlist(key)
			}
			u.command.mustRun(t, c)
			u.wantWhole(t, c)
		})
	}
}

// TestAllPartitionsComeBack: each partition of a deleted topic has another history. The restored
// topic has them all, and what retention had removed can still be restored, too.
func TestAllPartitionsComeBack(t *testing.T) {
	c := newFaultCluster(t)
	c.Create(t, "orders", 3)
	c.Upload(t, "orders", 0, 1)
	c.Upload(t, "orders", 2, 3)
	c.Expire(t, "orders", 2)
	before := c.Want(t, "orders: 0-10 0-0 10-30 (removed 0-10)")

	c.Delete(t, "orders")
	c.Pass(t, testfault.Undelete-time.Hour)
	c.Sweep(t)
	typedCommand("topic restore orders").mustRun(t, c)
	c.Want(t, before)
}
