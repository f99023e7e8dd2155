package replay

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"sort"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/base/reserve"
	"varve/internal/base/vfs"
)

var errBrokenSpool = errors.New("the scratch file ends within a batch")

// A spool is the scratch file. It has no name, so no records stay on the disk when the process ends.
// Writes and reads may be concurrent.
type spool struct {
	dir     string
	space   *reserve.Reservation // may be nil
	discard bool                 // nothing is written
	file    *vfs.File
	size    int64
}

// reserve returns the position of n new bytes.
func (s *spool) reserve(n int64) int64 {
	s.size += n
	return s.size - n
}

// open creates the file unless it exists.
func (s *spool) open() (err error) {
	if s.discard || s.file != nil {
		return nil
	}
	fs, path := vfs.OS(), filepath.Join(s.dir, uuid.NewString()+".tmp")
	if s.file, err = fs.Create(path); err == nil {
		err = fs.Remove(path)
	}
	if err == nil && s.space != nil {
		s.space.Bind(s.file.OS())
	}
	return s.explain(err)
}

func (s *spool) write(data []byte, at int64) error {
	if s.discard {
		return nil
	}
	_, err := s.file.WriteAt(data, at)
	return s.explain(err)
}

func (s *spool) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the records of tail objects need %d MiB of scratch space in %s: %w", s.size>>20+1, s.dir, err)
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // nothing of it is needed
	}
}

// An extent is the batches with the offsets [base, end) in the spool.
type extent struct{ base, end, position, bytes int64 }

// locate finds the batches of the pieces of p. The log may begin inside the first one.
func (p *partition) locate(s *spool) error {
	if s.discard {
		return nil
	}
	for _, piece := range p.pieces {
		p.transactional = p.transactional || piece.transactional
		p.hasEarlierIncarnation = p.hasEarlierIncarnation || piece.leader.Rank != p.Rank
		e := extent{piece.base, piece.end, piece.spooledAt, piece.bytes}
		if piece.from > e.base || piece.to < e.end {
			var err error
			if e, err = s.trim(e, piece.from, piece.to); err != nil {
				return err
			}
		}
		if n := len(p.extents); n == 0 || !p.extents[n-1].join(e) {
			p.extents = append(p.extents, e)
		}
	}
	return nil
}

// join adds next to e if it follows in the spool, and both are a small part of a segment.
func (e *extent) join(next extent) bool {
	if next.position != e.position+e.bytes || e.bytes+next.bytes > segmentBytes/8 || next.end-e.base >= math.MaxInt32 {
		return false
	}
	e.end, e.bytes = next.end, e.bytes+next.bytes
	return true
}

// trim returns the batches of e that have offsets in [from, to).
func (s *spool) trim(e extent, from, to int64) (extent, error) {
	out := extent{base: from, end: to, position: e.position}
	header := make(record.Batch, record.HeaderSize)
	for at := e.position; at < e.position+e.bytes; at += header.Size() {
		if _, err := s.file.ReadAt(header, at); err != nil {
			return out, err
		}
		switch {
		case header.LastOffset() < from:
			out.position += header.Size()
		case header.BaseOffset() < to:
			out.base = min(out.base, header.BaseOffset())
			out.bytes += header.Size()
		}
	}
	return out, nil
}

// join returns the bytes of extents, one after the other.
func (s *spool) join(extents []extent) *io.SectionReader {
	j, size := joined{file: s.file, extents: extents}, int64(0)
	for _, e := range extents {
		size += e.bytes
		j.ends = append(j.ends, size)
	}
	return io.NewSectionReader(j, 0, size)
}

type joined struct {
	file    io.ReaderAt
	extents []extent
	ends    []int64 // of each extent in the result
}

// ReadAt implements io.ReaderAt for ranges within the extents.
func (j joined) ReadAt(p []byte, at int64) (n int, err error) {
	i := sort.Search(len(j.ends), func(i int) bool { return j.ends[i] > at })
	for ; n < len(p) && err == nil; i++ {
		e, left := j.extents[i], j.ends[i]-at-int64(n)
		var read int
		read, err = j.file.ReadAt(p[n:][:min(int64(len(p)-n), left)], e.position+e.bytes-left)
		n += read
	}
	return n, err
}
