package commitlog

import (
	"errors"
	"io"

	"varve/internal/base/vfs"
)

// A sync of a file that has grown waits for the file system's journal; one of a file whose bytes
// were only written over does not, and takes half the time. So behind the end of an active segment
// that is synced often for a little, the writer puts zeros now and then, ahead of what will be
// appended. They are cut off when the segment is sealed or closed, and recovery takes them for the
// end. See docs/internals/design/0001-group-commit.md.

// aheadRule says when zeros are written ahead: once for each bytes appended, if these took at least
// syncs syncs.
type aheadRule struct {
	bytes int64
	syncs int32
}

// aheadDefault costs a log that has less than its bytes nothing, and a busy log, whose syncs have
// much to write, nothing either.
var aheadDefault = aheadRule{bytes: int64(len(zeros)), syncs: 4}

var zeros [128 << 10]byte

// ahead is what the writer knows of the zeros behind its active segment's end.
type ahead struct {
	due   Position // size at which the next ones are decided on
	until Position // the file may have zeros up to here
	syncs int32    // segment.syncs at the last decision
}

// reset starts anew for a segment of size bytes without zeros.
func (a *ahead) reset(size Position, rule aheadRule) { *a = ahead{due: size.Add(rule.bytes)} }

// writeAhead decides on zeros behind the published end, and writes them. Want of space is no reason
// to fail: they are only there for speed. REQUIRES: the writer.
func (l *Log) writeAhead(s *segment, file *vfs.File) {
	rule := l.dir.ahead
	size := s.size()
	a := &s.w.ahead
	if size < a.due || l.dir.durability == Async {
		return
	}

	// Zeros only help syncs that have little to write. If the last bytes took few syncs, each had
	// much.
	syncs := s.syncs.Load()
	often := syncs-a.syncs >= rule.syncs
	a.syncs = syncs
	a.due = size.Add(rule.bytes)
	if !often {
		return
	}

	a.until = size.Add(rule.bytes)
	_, err := file.WriteAt(zeros[:rule.bytes], int64(size))
	if noSpace(err) {
		err = l.cutAhead(s)
	}
	if err != nil {
		l.dir.fail(storageError("writing ahead of the end of "+s.path(logSuffix), err))
	}
}

// cutAhead cuts the zeros off. REQUIRES: the writer, or that there is none any more.
func (l *Log) cutAhead(s *segment) error {
	size := s.size()
	if s.w.ahead.until <= size {
		return nil
	}
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()
	if err := file.Truncate(int64(size)); err != nil {
		return storageError("cutting off the zeros behind "+s.path(logSuffix), err)
	}
	s.w.ahead.until = size
	return nil
}

// onlyZeros reports whether [pos, end) of file is what writeAhead may have left.
func onlyZeros(file io.ReaderAt, pos, end Position) bool {
	b := make([]byte, min(end.Sub(pos), int64(len(zeros))+1))
	if _, err := file.ReadAt(b, int64(pos)); err != nil && !errors.Is(err, io.EOF) || len(b) > len(zeros) {
		return false
	}
	return [len(zeros)]byte(append(b, zeros[len(b):]...)) == zeros
}
