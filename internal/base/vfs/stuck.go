package vfs

import "sync/atomic"

// pending counts operations that may have to wait for the disk.
type pending struct {
	begun, ended atomic.Int64

	// For Stuck alone:
	seen  int64 // ended, at the last look
	looks int   // how many looks in a row have found no operation ended
}

// Stuck returns for how many calls in a row no write has ended although some are under way, and the
// same for syncs. 0 means that the disk answers. One goroutine calls Stuck at regular times. It
// counts calls and not seconds, because a process that was suspended itself has not seen the disk
// hang.
func (f *FS) Stuck() (writes, syncs int) { return f.writes.look(), f.syncs.look() }

// look returns what Stuck says of these operations.
func (p *pending) look() int {
	ended := p.ended.Load()

	// The disk answers if nothing waits, or if something has ended since the last look.
	if p.begun.Load() == ended || ended != p.seen {
		p.seen = ended
		p.looks = 0
		return 0
	}
	p.looks++
	return p.looks
}
