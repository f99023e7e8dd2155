package replica

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/metadata"
)

// TestTheCopyThatPostgresKnowsIsOpened: a directory was missing for one start, its replica was
// copied anew into another one, and now both are there.
func TestTheCopyThatPostgresKnowsIsOpened(t *testing.T) {
	id := uuid.New()
	var dirs []*commitlog.Dir
	for range 2 {
		d := openDir(t, t.TempDir())
		if _, err := d.OpenLog("t-0", id, commitlog.DefaultConfig(), func(int64) {}); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDir(t, d.Path())
		defer d.Close()
		dirs = append(dirs, d)
	}

	m := newManager(t, &ledger{}, dirs...)
	defer m.Close()
	m.Apply(image(id, 1, dirs[1].ID(), func(p *metadata.Partition) {
		withFollower(p)
		p.Leader = 2
		p.ISR = []metadata.BrokerID{2}
	}))

	var p *Partition
	eventually(t, "the log", func() (ok bool) {
		found, err := m.Partition(metadata.TopicPartition{TopicID: id})
		p = found
		return err == nil
	})
	strays, err := filepath.Glob(filepath.Join(dirs[0].Path(), "t-0.*-stray"))
	if err != nil || len(strays) != 1 || dirs[0].Has("t-0") || p.dir() != dirs[1] {
		t.Errorf("opened in %s, set aside: %v, %v", p.dir().Path(), strays, err)
	}
}

// TestADiskThatHangsHoldsUpItsOwnLogsOnly: new ones are made in the other directory as before, and
// all of them as soon as it is known that this one does not answer.
func TestADiskThatHangsHoldsUpItsOwnLogsOnly(t *testing.T) {
	var hangs atomic.Bool
	answer := make(chan struct{})
	stuck, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
		FS: vfs.Hooked(func(op vfs.Op) error {
			if hangs.Load() && (op.Kind == vfs.Mkdir || op.Kind == vfs.Sync) {
				<-answer
			}
			return nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	defer stuck.Close()
	other := openDir(t, t.TempDir())
	defer other.Close()
	m := newManager(t, &ledger{}, stuck, other)
	defer m.Close()
	defer close(answer)
	id := uuid.New()
	grow := func(partitions int) {
		im := image(id, 0, uuid.Nil, nil)
		topic := im.Topics[id]
		for len(topic.Partitions) < partitions {
			p := *topic.Partitions[0]
			p.Partition = int32(len(topic.Partitions))
			topic.Partitions = append(topic.Partitions, &p)
		}
		m.Apply(im)
	}
	led := func() (n int) {
		m.Each(func(*Partition) { n++ })
		return n
	}
	held := func() int { return int(m.opening[stuck].logs.Load()) }

	grow(1)
	p := leading(t, m, id, 0)
	hangs.Store(true)
	grow(4 * openers)
	eventually(t, "the partitions in the other directory", func() bool {
		return led() > openers && led()+held() == 4*openers
	})

	mustAppend(t, p)
	eventually(t, "the disk to be found stuck", func() bool { return stuck.Look(1) })
	before := held()
	grow(8 * openers)
	eventually(t, "all new partitions", func() bool { return led()+before == 8*openers })
}
