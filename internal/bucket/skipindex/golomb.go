package skipindex

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"math/bits"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
)

const (
	// hashedBytes is how much of a key counts, so that a huge key need not be held.
	hashedBytes = 1024
	// maxSetKeys bounds the hashes that are in memory at a time. A segment with more has several sets.
	maxSetKeys = 1 << 20
	// blockKeys is how many keys a block has on average, in about 4 KiB.
	blockKeys = 1800
	// A set has one false positive in 2^Bits.
	minBits, maxBits = 16, 32
)

// HashKey returns the hash of a key in the filters with this seed, which is the id of the topic that built them. A
// null key counts as empty.
func HashKey(seed uuid.UUID, key []byte) uint64 {
	input := append(make([]byte, 0, 128), seed[:]...)
	sum := sha256.Sum256(append(input, key[:min(len(key), hashedBytes)]...))
	return binary.BigEndian.Uint64(sum[:])
}

// A set has the keys of the records from the end of the set before it up to offset End.
type set struct {
	End  int64
	Keys uint32
	Bits uint8
}

// A block is the unit in which a set is read and checked.
type block struct{ Bytes, CRC32C uint32 }

func (s set) blocks() int { return (int(s.Keys) + blockKeys - 1) / blockKeys }

// maxBytes bounds the size of the set's blocks. The quotients add up to no more than Keys.
func (s set) maxBytes() int64 { return int64(s.Keys)*int64(s.Bits+2)/8 + int64(s.blocks()) }

// value maps a hash to [0, Keys * 2^Bits), and keeps the order.
func (s set) value(hash uint64) uint64 {
	v, _ := bits.Mul64(hash, uint64(s.Keys)<<s.Bits)
	return v
}

func (s set) blockOf(value uint64) int { return int(value >> s.Bits / blockKeys) }

func (s set) baseOf(block int) uint64 { return uint64(block) * blockKeys << s.Bits }

// encode appends the blocks of sorted hashes to out.
func (s set) encode(out []byte, hashes []uint64) ([]byte, []block) {
	blocks := make([]block, s.blocks())
	var pending, count uint64 // bits that fill no byte yet
	write := func(value, width uint64) {
		pending |= value << count
		for count += width; count >= 8; count -= 8 {
			out = append(out, byte(pending))
			pending >>= 8
		}
	}
	for i := range blocks {
		start, last := len(out), s.baseOf(i)
		for ; len(hashes) > 0 && s.blockOf(s.value(hashes[0])) == i; hashes = hashes[1:] {
			delta := s.value(hashes[0]) - last
			write(0, delta>>s.Bits)
			write(delta&(1<<s.Bits-1)<<1|1, uint64(s.Bits)+1)
			last += delta
		}
		write(0, -count&7)
		blocks[i] = block{uint32(len(out) - start), crc32.Checksum(out[start:], objstore.Castagnoli)}
	}
	return out, blocks
}

// decode appends the values of block i, which has the bytes data, in ascending order.
func (s set) decode(values []uint64, i int, data []byte) []uint64 {
	var pending, count uint64
	for value, width := s.baseOf(i), uint64(s.Bits)+1; ; {
		for ; count <= 56 && len(data) > 0; count += 8 {
			pending |= uint64(data[0]) << count
			data = data[1:]
		}
		switch {
		case count < width: // padding
			return values
		case pending&1 == 0:
			value += 1 << s.Bits
			pending, count = pending>>1, count-1
		default:
			value += pending >> 1 & (1<<s.Bits - 1)
			values = append(values, value)
			pending, count = pending>>width, count-width
		}
	}
}
