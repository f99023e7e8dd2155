//go:build e2e

package orchestrator

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"varve/internal/test/testcluster"
)

// faultLead is how long a fault precedes its step's action, so that records are acknowledged during it.
const faultLead = time.Second

// startFault begins the fault of s, which ends by itself.
func (c *cluster) startFault(s step) {
	var end func()
	switch s.fault {
	case bucketStall:
		c.bucket.stalled.Lock()
		end = c.bucket.stalled.Unlock
	case postgresStall:
		c.postgres.Cut(testcluster.Silent)
		end = c.postgres.Heal
	case fullDisks:
		for _, m := range firstN(c.running(s.order), max(1, s.n)) {
			c.logf("fill the disk of %d", m)
			c.fill(m)
		}
		end = c.removeFillers
	default:
		return
	}

	c.disturbed = true
	c.fault.Go(func() {
		time.Sleep(s.duration) //lint:allow test-sleep the length of the fault
		end()
		c.logf("end of the %s", s.fault)
	})
	time.Sleep(faultLead) //lint:allow test-sleep the fault begins before the step
}

func (c *cluster) filler(m int) string { return filepath.Join(c.disk(m), "filler") }

// fill takes all free space of a disk, as another program would.
func (c *cluster) fill(m int) {
	f, err := os.Create(c.filler(m))
	c.must(err)
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	c.must(f.Close())
	if !errors.Is(err, syscall.ENOSPC) {
		c.must(err)
	}
}

func (c *cluster) removeFillers() {
	for _, m := range machines {
		if err := os.RemoveAll(c.filler(m)); err != nil {
			c.t.Error(err)
		}
	}
}

// A stallingStore holds requests while stalled is locked. Like a frozen server, it then also serves those
// whose clients have given up.
type stallingStore struct {
	store   http.Handler
	stalled sync.RWMutex
}

func (s *stallingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.stalled.RLock()
	store := s.store
	s.stalled.RUnlock()
	store.ServeHTTP(w, r)
}
