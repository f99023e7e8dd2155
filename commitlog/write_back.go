package commitlog

const (
	// writeBackBytes is how much of a segment is handed to the disk at a time. A sync of the journal may wait for that.
	writeBackBytes = 256 << 10
	// writeBackQueue is how many segments wait for write-back. The next checkpoint gets the others.
	writeBackQueue = journalBytes / writeBackBytes
)

// noteGrowth has s written back if the journaled bytes [from, to) complete a piece. So a checkpoint finds little to
// write, and causes no burst.
func (j *journaler) noteGrowth(s *segment, from, to Position) {
	if from/writeBackBytes != to/writeBackBytes {
		select {
		case j.grown <- s:
		default:
		}
	}
}

func (j *journaler) runWriteBack() {
	for {
		select {
		case <-j.stop:
			return
		case s := <-j.grown:
			// Whole pieces only: the last page would be written twice.
			if err := s.writeBack(s.bytes() / writeBackBytes * writeBackBytes); err != nil {
				j.d.fail(err)
			}
		}
	}
}

// writeBack sends the first end bytes of s to the disk, which does not make them durable yet.
func (s *segment) writeBack(end int64) error {
	next := func() int64 { return max(s.journal.synced.Load(), s.journal.written.Load()) }
	if next() >= end {
		return nil
	}
	file, err := s.acquire()
	if err != nil {
		return nil // the sync does it
	}
	defer s.release()

	for at := next(); at < end; at = next() {
		n := min(end-at, writeBackBytes)
		if err := s.guardSync(func() error { return file.WriteBack(at, n) }); err != nil {
			return err
		}
		raise(&s.journal.written, at+n)
	}
	return nil
}
