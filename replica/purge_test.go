package replica

import (
	"testing"
	"time"

	"varve/commitlog"
	"varve/metadata"
)

func TestWhoHasMissedAPurge(t *testing.T) {
	t.Parallel()
	const inSync, eligible, outside, copying = 2, 3, 4, 5
	now := copyStart{epoch: 8, purge: commitlog.Purge{End: 100}}
	for name, c := range map[string]struct {
		id     metadata.BrokerID
		offset int64
		began  copyStart
		missed bool
	}{
		"it has all that is purged":            {outside, 100, copyStart{}, false},
		"it lacks some":                        {outside, 99, copyStart{}, true},
		"it has begun since the last purge":    {copying, 5, now, false},
		"it has begun before":                  {copying, 5, copyStart{8, commitlog.Purge{End: 50}}, true},
		"an earlier process has begun":         {copying, 5, copyStart{7, now.purge}, true},
		"it is in sync":                        {inSync, 90, copyStart{}, false},
		"it is eligible":                       {eligible, 90, copyStart{}, false},
		"it is in sync, and has lost its tail": {inSync, 89, copyStart{}, true},
	} {
		p := &metadata.Partition{Replicas: []metadata.BrokerID{self, inSync, eligible, outside, copying},
			ISR: []metadata.BrokerID{self, inSync}, ELR: []metadata.BrokerID{eligible}}
		m := newMachine(self)
		m.mode, m.hw, m.followers = modeLeading, 90, newInSync(p, self, 120, time.Now())
		m.followers.followers[c.id].copy = c.began
		if missed := m.missedPurge(facts{partition: p}, c.id, c.offset, now); missed != c.missed {
			t.Errorf("%s: %t", name, missed)
		}
	}
}
