package scenario

import (
	"os"
	"path/filepath"
	"testing"

	"varve/internal/test/testenv"
)

// loseWithoutTails is lose at a time when segments have all records, and the tail objects have been
// garbage collected.
func (c *tieredCluster) loseWithoutTails() {
	c.t.Helper()
	c.lose()
	check(c.t, os.RemoveAll(filepath.Join(c.bucket, "tail")))
}

func TestATailReplacesTheLastSegment(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, backedUp := range map[string]bool{"missing": true, "unreadable and not backed up": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, moment := startWithTail(t)
			c.set("flights", fastUploads)
			awaitTiered(t, c.client, 3)
			if backedUp {
				moment = backedUpMoment(t, c.brokers[0])
			}
			c.lose()
			if backedUp {
				c.takeAway(0, "")
			} else {
				check(t, os.WriteFile(c.objects(".idx")[0], []byte("damaged"), 0o600))
			}

			c.restoreSaying(moment, true, "bring back 3 records")
			c.wantAll("flights", abc)
			c.says("tier verify flights --max-rate 0", " 0 problems")
		})
	}
}
