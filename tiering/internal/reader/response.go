package reader

import (
	"bytes"

	"varve/commitlog"
	"varve/commitlog/record"
)

// collect returns the batches of p's chunk e from position at on, and goes on with the chunks behind
// it while they are in memory. It returns at least one whole batch, or wait if unsent responses
// leave no memory for that. It moves p to the last chunk that it has read, of which left bytes remain.
func (r *Reader) collect(p *Place, e *entry, at, maxBytes int, upTo int64, by class) (s commitlog.Slice, left int,
	wait <-chan struct{}) {
	if !r.chunks.pin(e, by) {
		return r.collectCopy(p, e, at, maxBytes, upTo)
	}

	pinned := []*entry{e}
	for data := e.data[at:]; ; data = e.data {
		var isFinished bool
		left, isFinished = gather(&s, data, maxBytes-s.Bytes, upTo)
		if isFinished {
			r.finish(p, left)
		}
		if left > 0 || s.Bytes >= maxBytes || p.isBlock {
			break
		}

		// A gap may have had an abort marker. Without it, a consumer would drop the later records
		// of that producer up to the end of the response.
		next := *p
		if ok, _, _ := r.next(&next); !ok || next.Row().BaseOffset > p.Row().EndOffset {
			break
		}

		// A fetch that has some records is answered at once. The rest is for the next one.
		if e = r.chunks.get(next.key()); e == nil || !r.chunks.pin(e, by) {
			break
		}
		pinned = append(pinned, e)
		*p = next
	}
	s.OnRelease(func() { r.chunks.unpin(pinned) })
	return s, left, nil
}

// collectCopy is collect for a chunk that must stay free to be evicted.
func (r *Reader) collectCopy(p *Place, e *entry, at, maxBytes int, upTo int64) (s commitlog.Slice, left int,
	wait <-chan struct{}) {
	data := e.data[at:]
	first, _, _ := record.Split(data)
	size, wait := r.chunks.reserveCopy(len(first), min(maxBytes, len(data)))
	if wait != nil {
		return s, len(data), wait
	}

	left, isFinished := gather(&s, data, size, upTo)
	if isFinished {
		r.finish(p, left)
	}
	s.Pieces[0].Mem = bytes.Clone(s.Pieces[0].Mem)
	s.OnRelease(func() { r.chunks.releaseCopy(size) })
	return s, left, nil
}

// finish notes that a consumer needs no more of p's chunk, of which left bytes remain. A block stays if the consumer
// goes on in the same chunk, so that it is not downloaded again with that.
func (r *Reader) finish(p *Place, left int) {
	if !p.isInner || left > 0 {
		r.chunks.finished(p.key())
	}
}

// gather adds the batches of data that are below upTo to s, but no more than maxBytes: the last one
// may be cut short. It returns how many bytes of data are left, and whether the reader needs none of these.
func gather(s *commitlog.Slice, data []byte, maxBytes int, upTo int64) (left int, isFinished bool) {
	n := min(len(data), maxBytes)
	for at := 0; at < n; { // the last chunk of a partition may reach beyond what the reader may see
		b, _, err := record.Split(data[at:])
		if err != nil || b.BaseOffset() >= upTo {
			n = at
			isFinished = true
			break
		}
		at += len(b)
		s.End = b.LastOffset() + 1
	}

	if n > 0 {
		s.Pieces = append(s.Pieces, commitlog.Piece{Mem: data[:n:n], Len: n})
		s.Bytes += n
	}
	return len(data) - n, isFinished || n == len(data)
}
