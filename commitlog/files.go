package commitlog

import (
	"sync"

	"varve/internal/base/vfs"
)

// openFiles keeps the files of active segments open between appends, a bounded number for a Dir.
// The others are opened when something is written, and closed when it is durable.
//
// A clock hand chooses which file to close. It passes over those that were written since it last
// came by. It never closes one that is not durable, because the kernel reports a write that failed
// late only to those who have the file open then. So there are more than the limit while more are
// not durable. A file that is durable only by the journal may be closed: see journaled.evicted.
type openFiles struct {
	limit int
	mu    struct {
		sync.Mutex
		ring []keptFile
		hand int
	}
}

type keptFile struct {
	l *Log
	s *segment
}

// openFilesShare is the share of the descriptors of the process that a Dir keeps open: they are for
// connections and readers, too.
const openFilesShare, maxOpenFiles = 8, 4096

func newOpenFiles() *openFiles {
	return &openFiles{limit: KeptOpen(vfs.MaxOpenFiles())}
}

// KeptOpen returns how many files a log directory keeps open for writing, in a process that may
// have limit files open. Each partition that is written to has one.
func KeptOpen(limit int) int { return max(min(limit/openFilesShare, maxOpenFiles), 16) }

// keepOpen has s, whose file the caller has acquired, stay open. REQUIRES: the writer.
func (f *openFiles) keepOpen(l *Log, s *segment) {
	s.used.Store(true)
	if !s.kept.CompareAndSwap(false, true) {
		return
	}

	// openFiles holds a reference of its own. So the file stays open when the writer gives its one
	// back.
	s.mu.Lock()
	s.mu.refs++
	s.mu.Unlock()
	f.mu.Lock()
	f.mu.ring = append(f.mu.ring, keptFile{l, s})
	f.mu.Unlock()
	f.trim()
}

// trim closes files while more than the limit are open: the writer's part when it opens one, and
// the syncer's when some have become durable.
func (f *openFiles) trim() {
	for _, s := range f.victims() {
		if s.unsynced() {
			s.journal.evicted.Store(true)
		}
		s.rest()
	}
}

// victims takes out of the ring what is to be closed.
func (f *openFiles) victims() (out []*segment) {
	f.mu.Lock()
	defer f.mu.Unlock()

	// The first time around the hand clears the marks of use. So the second time it finds a file,
	// unless none of them is durable.
	for looked := 2 * len(f.mu.ring); len(f.mu.ring) > f.limit && looked > 0; looked-- {
		ring := f.mu.ring
		f.mu.hand %= len(ring)
		at := ring[f.mu.hand]
		if at.s.kept.Load() {
			if at.s.used.Swap(false) || at.l.Durable() < at.s.end() {
				f.mu.hand++
				continue
			}
			out = append(out, at.s)
		}
		last := len(ring) - 1
		ring[f.mu.hand] = ring[last]
		ring[last] = keptFile{}
		f.mu.ring = ring[:last]
	}
	return out
}

// rest lets the file be closed when nobody reads it. What is written next opens it again.
func (s *segment) rest() {
	if s.kept.CompareAndSwap(true, false) {
		s.release()
	}
}
