package commitlog

import (
	"os"
	"sync/atomic"
	"testing"
)

// TestRecoveredSegmentsGoWithoutAnyWrite: recovery finds no room to seal a segment again, and there is
// no reserve. The snapshot from before is enough.
func TestRecoveredSegmentsGoWithoutAnyWrite(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	mustRoll(t, l)
	size := l.Size()
	succeed(t, d.Close())
	succeed(t, os.Remove(segmentPath(l.path, 0, indexSuffix)))

	var full atomic.Bool
	full.Store(true)
	defer full.Store(false)
	l = openLog(t, openDir(t, path, DirOptions{NodeID: 1, FS: fullButForLogs(&full)}), "topic-0", DefaultConfig())
	if n, bytes, err := l.DeleteBefore(5); n != 1 || bytes != size || err != nil {
		t.Errorf("%d segments with %d bytes went: %v", n, bytes, err)
	}
	if l.dir.fs.Exists(segmentPath(l.path, 0, logSuffix+deletedSuffix)) {
		t.Error("the bytes are reported, and not free")
	}
}
