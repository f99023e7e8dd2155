package scenario

import (
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestALostIndexIsNoLoss: no command takes the records for lost, even after a leader has found them missing.
func TestALostIndexIsNoLoss(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startWithSegments(t, 3)
	for _, command := range []string{"verify", "accept-loss"} {
		mustSay(t, "flights\n", "__complete", "tier", command, "--config", c.config, "fl")
	}
	mustSay(t, "flights\n", "__complete", "tier", "accept-loss", "--brokers", c.addr, "fl")

	c.lose()
	c.takeAway(1, ".idx")
	c.says("tier accept-loss flights", "no loss is known")
	for _, flags := range []string{"--max-rate 0", "--sample 0%"} {
		c.refuses("tier verify flights "+flags, "the records are intact .the leader rebuilds the index",
			"no record is lost")
	}

	// As if both objects had been missing, and only the records have come back.
	c.sql.Exec(t, `UPDATE damaged_segment SET refused = 'no replica has them', refused_at = now()`)
	c.says("tier accept-loss flights", "offsets 1 to 1 of partition 0 are intact, and stay", "nothing is given up")
	check(t, c.checkCount(1, `SELECT count(*) FROM damaged_segment WHERE refused_at IS NULL`))

	database := testpg.URL(t)
	said, err := c.tryRestore(database, "--disks-lost", "--dry-run")
	if err != nil || !strings.Contains(said, "removes all records that only the brokers' disks have") {
		t.Errorf("%v\n%s", err, said)
	}
	c.refuses("tier verify flights", "no record is lost") // the bucket is not taken over

	if said := c.restore(database); !strings.Contains(said, "the index of offsets 1 to 1 is missing") {
		t.Errorf("the command says\n%s", said)
	}
	c.brokers[0].Await(t, "a damaged segment in the bucket was replaced") // although nobody has read it
	c.says("tier verify flights --max-rate 0", " 0 problems")
	c.wantOffsets("flights", large, offsetsIn(0, 3))
}
