package aged

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A block is constant bytes, over which a CRC-32C is updated in constant time. That works because the new CRC is an
// affine function of the old one.
type block struct {
	data     []byte
	fromZero uint32
	byByte   [4][256]uint32 // what each byte of the old CRC contributes
}

func newBlock(data []byte) *block {
	b := &block{data: data, fromZero: crc32.Checksum(data, castagnoli)}
	for i := range b.byByte {
		for v := range uint32(256) {
			b.byByte[i][v] = crc32.Update(v<<(8*i), castagnoli, data) ^ b.fromZero
		}
	}
	return b
}

// update is crc32.Update with prefix, and then with the block.
func (b *block) update(crc uint32, prefix []byte) uint32 {
	crc = crc32.Update(crc, castagnoli, prefix)
	t := &b.byByte
	return b.fromZero ^ t[0][byte(crc)] ^ t[1][byte(crc>>8)] ^ t[2][byte(crc>>16)] ^ t[3][crc>>24]
}
