package latest

import (
	"cmp"
	"encoding/binary"
	"iter"
	"os"
	"slices"

	"varve/internal/table/datafile"
)

// A bucket of 100 million keys takes about 25 MB while it is decided.
const (
	spillBuckets = 1024
	entryBytes   = 49
	chunkBytes   = 256 * entryBytes
)

// The bits of an entry's last byte.
const tombstoneFlag, byBytesFlag = 1, 2

// A spill groups entries by key, and has only the last chunk of each bucket in memory.
type spill struct {
	file    *os.File
	size    int64
	err     error // the first one
	buckets [spillBuckets]struct {
		chunks []int64 // positions in file
		last   []byte
	}
}

var order = binary.LittleEndian

func (s *spill) add(e entry) {
	b := &s.buckets[e.key[1]%spillBuckets]
	for _, n := range [...]uint64{e.key[0], e.key[1], uint64(e.Offset), uint64(e.Time)} {
		b.last = order.AppendUint64(b.last, n)
	}
	for _, n := range [...]uint32{uint32(e.Partition), e.encoding, e.file, e.row} {
		b.last = order.AppendUint32(b.last, n)
	}
	var flags byte
	if e.Tombstone {
		flags |= tombstoneFlag
	}
	if e.byBytes {
		flags |= byBytesFlag
	}
	b.last = append(b.last, flags)
	if len(b.last) == chunkBytes {
		_, err := s.file.WriteAt(b.last, s.size)
		b.chunks, b.last, s.size, s.err = append(b.chunks, s.size), b.last[:0], s.size+chunkBytes, cmp.Or(s.err, err)
	}
}

// entries consumes a bucket.
func (s *spill) entries(bucket int) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for b := &s.buckets[bucket]; s.err == nil; b.chunks = b.chunks[1:] {
			for v := range slices.Chunk(b.last, entryBytes) {
				version := datafile.Version{Offset: int64(order.Uint64(v[16:])), Time: int64(order.Uint64(v[24:])),
					Partition: int32(order.Uint32(v[32:])), Tombstone: v[48]&tombstoneFlag != 0}
				e := entry{Version: version, key: hash{order.Uint64(v), order.Uint64(v[8:])},
					encoding: order.Uint32(v[36:]), file: order.Uint32(v[40:]), row: order.Uint32(v[44:]),
					byBytes: v[48]&byBytesFlag != 0}
				if !yield(e) {
					return
				}
			}
			if len(b.chunks) == 0 {
				return
			}
			b.last = b.last[:chunkBytes]
			_, s.err = s.file.ReadAt(b.last, b.chunks[0])
		}
	}
}
