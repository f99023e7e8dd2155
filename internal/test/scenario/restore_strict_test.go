package scenario

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

var flightsLostNothing = regexp.MustCompile(`(?m)^flights +0 .* nothing$`)

func TestARestoreReportsNoLossOnlyIfTheBucketHasAll(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, test := range map[string]struct {
		settings   []string
		isNew      bool // the backup does not know the topic
		losesFirst bool // the bucket loses the first records
		wantLosses int
	}{
		"strict":          {settings: strictSettings},
		"new":             {settings: strictSettings, isNew: true},
		"with a fallback": {settings: strictSettings[:1], wantLosses: 1},
		"a lost object":   {settings: strictSettings, losesFirst: true, wantLosses: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, fastBackups, fastTails)
			if !test.isNew {
				c.create(test.settings...)
			}
			moment := backedUpMoment(t, c.brokers[0])
			if test.isNew {
				c.create(test.settings...)
			}
			c.produce(c.client, "a")
			first := c.awaitTail(1)
			c.produce(c.client, "b")
			c.lose()
			if test.losesFirst {
				check(t, os.Remove(first))
			}

			c.removeBackupsAfter(moment)
			database := testpg.URL(t)
			said, err := c.tryRestore(database, "--disks-lost", "--allow-loss")
			if (err != nil) != test.losesFirst || !strings.Contains(said, "LOST") {
				t.Fatalf("%v\n%s", err, said)
			}
			c.startAnew(database)
			if flightsLostNothing.MatchString(said) != (test.wantLosses == 0) {
				t.Errorf("want %d losses:\n%s", test.wantLosses, said)
			}
			c.awaitCount(0, `SELECT count(*) FROM partition WHERE recovery = 1`)
			if n := testpg.Count(t, c.url, `SELECT count(*) FROM partition_loss`); n != test.wantLosses {
				t.Errorf("%d losses are stored, want %d", n, test.wantLosses)
			}
		})
	}
}
