package rewrite

// erasedRows are the rows of one file that an erasure takes. A key may be in millions, so each is a bit.
type erasedRows map[rowBlock]uint64

// A rowBlock is 64 offsets of a partition.
type rowBlock struct {
	partition int32
	index     int64
}

func (e erasedRows) add(partition int32, offset int64) {
	e[rowBlock{partition, offset >> 6}] |= 1 << (offset & 63)
}

// keep is the filter that drops them.
func (e erasedRows) keep(partition int32, offset int64, _ []byte) bool {
	return e[rowBlock{partition, offset >> 6}]&(1<<(offset&63)) == 0
}
