package postgres_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
)

// openDisk opens a real log directory of broker 1.
func openDisk(t *testing.T, path string) *commitlog.Dir {
	t.Helper()
	d, err := commitlog.OpenDir(path, commitlog.DirOptions{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// A copy of a broker's disk is told from the disk, whenever it was made; its replicas count as
// lost. The right disk may still be put back.
func TestStaleDisk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leave bool // the broker takes its leave after the copy was made
		again bool // and runs once more
	}{
		"copied while it ran, then stopped": {true, false},
		"copied, then killed and restarted": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			url := testpg.URL(t)
			s := openURL(t, url)
			newBroker(2).join(t, s)
			path := filepath.Join(t.TempDir(), "disk")
			copied := filepath.Join(t.TempDir(), "copy")

			// run is a life of broker 1 on the disk in path, as far as the cluster sees it.
			run := func(path string, during func(*member), leave bool) metadata.DirID {
				t.Helper()
				d := openDisk(t, path)
				m := startMember(t, url, metadata.Registration{ID: 1, Incarnation: uuid.New(), Host: "localhost",
					Port: 9092},
					func(c *membership.NodeConfig) { c.Disks = []membership.Disk{d} })
				during(m)
				m.stop()
				if !leave {
					return d.ID() // its lock goes with the test; a copy is what comes next
				}
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				if err := m.node.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
				return d.ID()
			}

			shared := metadata.TopicPartition{Partition: 0}
			alone := metadata.TopicPartition{Partition: 1}
			id := run(path, func(m *member) {
				topics := topic(t, s, "flights", ids{1, 2}, ids{1})
				shared.TopicID = topics
				alone.TopicID = topics
				dir := m.publisher.Image().Brokers[1].Dirs[0]
				for _, tp := range []metadata.TopicPartition{shared, alone} {
					if err := assignDir(t, s, tp, 1, dir); err != nil {
						t.Fatal(err)
					}
				}
				copyDisk(t, path, copied)
			}, c.leave)
			if c.again {
				killed := filepath.Join(t.TempDir(), "killed") // the process that has the lock is this one
				copyDisk(t, path, killed)
				path = killed
				run(path, func(*member) {}, true)
			}

			stranger := run(copied, func(m *member) {
				m.eventually(t, "the copy's broker", func(im *metadata.Image) bool { return im.Live(1) })
				im := snapshot(t, s)
				if p := im.Partition(shared); p.Leader != 2 || !slices.Equal(p.ISR, ids{2}) || len(p.ELR) > 0 {
					t.Errorf("the other has everything: %+v", p)
				}
				if p := im.Partition(alone); p.Leader != metadata.NoBroker || !slices.Equal(p.ISR, ids{1}) {
					t.Errorf("nobody has everything: %+v", p)
				}
			}, true)
			if stranger == id {
				t.Error("the copy has kept the disk's id")
			}

			back := run(path, func(m *member) {
				m.eventually(t, "a leader on the disk that was put back",
					func(im *metadata.Image) bool { return im.Partition(alone).Leader == 1 })
			}, true)
			if back != id {
				t.Error("the disk is taken for a copy")
			}
		})
	}
}

// TestLogsNewerThanTheDatabase: it was restored from a backup while no broker ran, and has
// forgotten leader epochs that are in their logs. They do not begin again.
func TestLogsNewerThanTheDatabase(t *testing.T) {
	s := open(t)
	b := newBroker(1).join(t, s)
	newBroker(2).join(t, s)
	tp := metadata.TopicPartition{TopicID: topic(t, s, "flights", ids{1, 2})}
	for _, c := range []struct {
		generation int64
		raised     bool
	}{{2, false}, {100, true}} {
		before := snapshot(t, s).Partition(tp).LeaderEpoch
		b.Generations = map[metadata.DirID]int64{b.Dirs[0]: c.generation}
		b.reborn(t, s)
		if now := snapshot(t, s).Partition(tp).LeaderEpoch; now >= before+metadata.EpochGap != c.raised {
			t.Errorf("generation %d: leader epoch %d after %d", c.generation, now, before)
		}
	}
}

// A process that was replaced cannot make the disks of its successor look old.
func TestGenerationsAreFenced(t *testing.T) {
	s := open(t)
	b := newBroker(1).join(t, s)
	old := b.epoch
	b.reborn(t, s)
	err := s.RaiseGenerations(t.Context(), 1, old, map[metadata.DirID]int64{b.Dirs[0]: 5})
	wantKafka(t, err, kerr.StaleBrokerEpoch)
	b.reborn(t, s)
}

func copyDisk(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}
