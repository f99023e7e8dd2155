//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
)

// TestStaleDisk puts an old copy of a broker's disk back: what was acknowledged since is not on it,
// and it must not count as if it were.
func TestStaleDisk(t *testing.T) {
	// putBack has a broker find, at its next start, what its disk held when it was copied.
	putBack := func(s *scene, id int, copied string) {
		s.t.Helper()
		if err := os.RemoveAll(s.LogDir(id)); err != nil {
			s.t.Fatal(err)
		}
		if err := os.Rename(copied, s.LogDir(id)); err != nil {
			s.t.Fatal(err)
		}
	}

	// copyOf stops a broker, copies its disk, and lets it go on until it is in sync again, and for
	// a while.
	copyOf := func(s *scene, id int) string {
		s.t.Helper()
		s.Broker(id).Stop(s.t)
		copied := filepath.Join(s.Dir, "copy")
		if err := os.CopyFS(copied, os.DirFS(s.LogDir(id))); err != nil {
			s.t.Fatal(err)
		}
		s.Broker(id).Start(s.t)
		s.heal()
		s.pass(time.Second)
		return copied
	}

	noticed := func(s *scene, id int) {
		s.t.Helper()
		if !strings.Contains(s.Broker(id).LogText(s.t), staleDisk) {
			s.t.Errorf("broker %d did not notice that its disk is an old copy", id)
		}
	}

	t.Run("one", func(t *testing.T) {
		s := begin(t, 3)
		s.excused = []string{staleDisk}
		s.perform(func(int) {
			id := 1 + s.random.IntN(3)
			copied := copyOf(s, id)
			s.Broker(id).Stop(t)
			putBack(s, id, copied)
			s.Broker(id).Start(t)
			noticed(s, id)
		})
		s.end()
	})

	for name, end := range map[string]func(*scene){
		"all-stopped": func(s *scene) { s.StopAll(s.t) },
		"all-killed":  func(s *scene) { s.KillAll(s.t) },
	} {
		t.Run(name, func(t *testing.T) {
			s := begin(t, 3, testcluster.Set("varve.takeover.after.ms", "0"))
			s.excused = []string{staleDisk}
			s.perform(func(int) {
				id := 1 + s.random.IntN(3)
				copied := copyOf(s, id)

				s.history.Mark()
				end(s)
				putBack(s, id, copied)
				logged := len(s.Broker(id).LogText(t))
				s.Broker(id).Start(t) // alone: it must not lead with what it has
				noticed(s, id)
				s.pass(time.Second)
				if name == "all-stopped" {
					s.awaitTakeover(id, logged)
				} else if led := s.leaders()[id]; len(led) > 0 {
					t.Errorf("broker %d leads partitions %v with an old copy of its disk", id, led)
				}

				others := slices.DeleteFunc([]int{1, 2, 3}, func(other int) bool { return other == id })
				s.Broker(others[s.random.IntN(2)]).Start(t)
				s.StartAll(t)
				s.awaitAcks("all brokers had ended")
				s.silences("all brokers ended, and one came back with an old disk", allPartitions())
			})
			s.end()
		})
	}
}

// awaitTakeover waits until broker id has logged, after the first skip bytes, that it has taken every
// partition over from the bucket.
func (s *scene) awaitTakeover(id, skip int) {
	s.t.Helper()
	testcluster.Eventually(s.t, wait, func() error {
		taken := 0
		for line := range strings.Lines(s.Broker(id).LogText(s.t)[skip:]) {
			if strings.Contains(line, "taken over from the bucket with all its records") &&
				strings.Contains(line, `"topic":"`+topic+`"`) {
				taken++
			}
		}
		if taken < partitions {
			return fmt.Errorf("broker %d has taken over %d of %d partitions", id, taken, partitions)
		}
		return nil
	})
}
