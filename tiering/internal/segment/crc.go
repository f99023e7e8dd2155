package segment

import "hash/crc32"

// A CRC is the remainder of a division of polynomials. So the CRC of two runs of bytes follows from
// theirs: that of the first, times x to the power of the bits of the second, plus that of the
// second. In the form of package crc32, the highest bit is the coefficient of x⁰.

// bytePowers has what each bit of a length in bytes stands for: x⁸, and then the square of the one before.
var bytePowers = func() (powers [31]uint32) {
	powers[0] = 1 << (31 - 8)
	for i := 1; i < len(powers); i++ {
		powers[i] = multiplyCRC(powers[i-1], powers[i-1])
	}
	return powers
}()

// JoinedCRC returns the CRC-32C of the bytes of chunks, which follow each other.
func JoinedCRC(chunks []Chunk) (crc uint32) { return extendCRC(0, chunks) }

// extendCRC returns the CRC-32C of bytes with the checksum crc, followed by those of chunks.
func extendCRC(crc uint32, chunks []Chunk) uint32 {
	for i := range chunks {
		for bit, length := 0, chunks[i].Length; length > 0; bit, length = bit+1, length>>1 {
			if length&1 == 1 {
				crc = multiplyCRC(crc, bytePowers[bit])
			}
		}
		crc ^= chunks[i].CRC32C
	}
	return crc
}

// multiplyCRC returns a times b, modulo Castagnoli's polynomial.
func multiplyCRC(a, b uint32) (product uint32) {
	for coefficient := uint32(1) << 31; coefficient != 0; coefficient >>= 1 {
		if a&coefficient != 0 {
			product ^= b
		}
		b = b>>1 ^ b&1*crc32.Castagnoli // b times x
	}
	return product
}
