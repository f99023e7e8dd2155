package commitlog

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/base/vfs"
)

func TestJournaledBytesAreWrittenBeforeTheCheckpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, openJournaled(t, t.TempDir(), nil), "topic-0", DefaultConfig())
		writeDurably(t, l, slices.Repeat([]string{strings.Repeat("k", writeBackBytes/8)}, 20)...)
		synctest.Wait()
		if s := l.view.Load().active(); s.journal.written.Load() != 2*writeBackBytes || !s.unsynced() {
			t.Errorf("%d of %d bytes are written, %d synced", s.journal.written.Load(), s.bytes(),
				s.journal.synced.Load())
		}
	})
}

func TestACheckpointIsPacedUntilSomebodyWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int32
		due := time.After(checkpointInterval + 5*maxCheckpointPause/2)
		d := openJournaled(t, t.TempDir(), vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == vfs.Sync && strings.HasSuffix(op.Path, logSuffix) {
				syncs.Add(1)
			}
			return nil
		}))
		for i := range 10 {
			writeDurably(t, openLog(t, d, fmt.Sprint("topic-", i), DefaultConfig()), "a", "b", "c")
		}
		syncs.Store(0)
		<-due
		paced := syncs.Load()
		succeed(t, d.ClearJournal())
		if paced != 3 || syncs.Load() != 10 {
			t.Errorf("%d syncs after two pauses and %d in all, want 3 and 10", paced, syncs.Load())
		}
	})
}
