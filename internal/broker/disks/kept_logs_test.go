package disks

import (
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/logging"
	"varve/metadata"
)

// TestAFullDiskKeepsTheLogOfARestoredTopic: two topics were deleted, and one of them is restored.
// Before its log is back, the disk is nearly full. Only the other log makes way.
func TestAFullDiskKeepsTheLogOfARestoredTopic(t *testing.T) {
	t.Parallel()
	d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	restored := uuid.New()
	deleted := uuid.New()
	for name, id := range map[string]uuid.UUID{"flights-0": restored, "boats-0": deleted} {
		l, err := d.OpenLog(name, id, commitlog.DefaultConfig(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Keep(l); err != nil {
			t.Fatal(err)
		}
	}

	im := &metadata.Image{Version: 1, Topics: map[metadata.TopicID]*metadata.Topic{restored: {ID: restored}}}
	s := NewSweeper(SweeperConfig{Dirs: []*commitlog.Dir{d}, Image: func() *metadata.Image { return im },
		Logger: logging.NewStderr()})

	if n := s.DropKept(d.Path()); n != 1 {
		t.Errorf("%d logs removed", n)
	}
	if taken, err := d.TakeBack("flights-0", restored); !taken || err != nil {
		t.Errorf("the restored topic has its log back: %v, %v", taken, err)
	}
}
