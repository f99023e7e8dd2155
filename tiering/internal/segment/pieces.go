package segment

import (
	"cmp"
	"hash/crc32"
	"slices"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
)

// pieceSums takes the checksums of a segment in pieces of maxRawBytes, counted from the start of each block. These are
// the raw frames of a deferred object, whose checksums then follow without another read.
type pieceSums struct {
	pieces []Chunk // with Position, Length and CRC32C
	first  int     // the index of the current block's first piece
	end    commitlog.Position
}

// Write takes the next bytes of the current block. It does not fail.
func (s *pieceSums) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if len(s.pieces) == s.first || s.pieces[len(s.pieces)-1].Length == maxRawBytes {
			s.pieces = append(s.pieces, Chunk{Position: s.end})
		}

		piece := &s.pieces[len(s.pieces)-1]
		n := min(len(rest), maxRawBytes-int(piece.Length))
		piece.CRC32C = crc32.Update(piece.CRC32C, objstore.Castagnoli, rest[:n])
		piece.Length += int32(n)

		s.end = s.end.Add(int64(n))
		rest = rest[n:]
	}
	return len(p), nil
}

// endBlock returns the checksum of the current block, and begins the next one.
func (s *pieceSums) endBlock() uint32 {
	crc := JoinedCRC(s.pieces[s.first:])
	s.first = len(s.pieces)
	return crc
}

// pieceCRC returns the checksum of the bytes of piece, if these are exactly one of the pieces of s.
func (s *Summary) pieceCRC(piece Chunk) (crc uint32, known bool) {
	i, found := slices.BinarySearchFunc(s.pieces, piece, func(a, b Chunk) int {
		return cmp.Compare(a.Position, b.Position)
	})
	if !found || s.pieces[i].Length != piece.Length {
		return 0, false
	}
	return s.pieces[i].CRC32C, true
}
