package fetch

import (
	"varve/commitlog"
	"varve/commitlog/record"
)

// headerWindow is how many bytes Headers reads of a file at a time, so that small batches share a read.
const headerWindow = 4 << 10

// ReadPartition reads at least one batch of a partition that this broker leads, if there is one, and never waits.
// remoteBytes is what the response has from the bucket already. The caller releases the records.
func (f *Fetcher) ReadPartition(p PartitionRequest, readCommitted bool, remoteBytes int64) PartitionResult {
	remoteLeft := max(f.maxRemoteBytes()-int(remoteBytes), 0)
	return f.readPartition(&Request{ReadCommitted: readCommitted}, &p, p.MaxBytes, remoteLeft, true)
}

// Pending returns a channel that closes when records that r lacks may have come from the bucket, or nil.
func (r *PartitionResult) Pending() <-chan struct{} { return r.wait }

// Headers visits the headers of the whole batches in r, until visit returns false. A header is valid during the call.
func (r *PartitionResult) Headers(visit func(header record.Batch) bool) error {
	s := &r.Records
	size := record.HeaderSize
	if s.Bytes > 0 && s.Pieces[0].File != nil {
		size = headerWindow
	}
	buf := make([]byte, size)
	var window []byte
	for at := 0; at+record.HeaderSize <= s.Bytes; {
		if len(window) < record.HeaderSize {
			window = buf[:min(len(buf), s.Bytes-at)]
			if err := readPieces(s.Pieces, at, window); err != nil {
				return err
			}
		}
		header := record.Batch(window[:record.HeaderSize])
		n := int(header.Size())
		if at += n; n < record.HeaderSize || at > s.Bytes || !visit(header) {
			break
		}
		window = window[min(n, len(window)):]
	}
	return nil
}

// Keep cuts the records of r down to the byte ranges [from, to), which ascend. Nothing is copied.
func (r *PartitionResult) Keep(ranges [][2]int) {
	s := &r.Records
	var kept []commitlog.Piece
	s.Bytes = 0
	at := 0
	for _, p := range s.Pieces {
		for _, span := range ranges {
			from, to := max(span[0]-at, 0), min(span[1]-at, p.Len)
			if from >= to {
				continue
			}
			part := commitlog.Piece{File: p.File, Pos: p.Pos + int64(from), Len: to - from}
			if p.Mem != nil {
				part.Mem = p.Mem[from:to]
			}
			kept = append(kept, part)
			s.Bytes += part.Len
		}
		at += p.Len
	}
	if s.Pieces = kept; s.Bytes == 0 {
		s.Release()
	}
}
