package skipindex

import "context"

// Reveals reports whether the bytes of a whole .idx object end with a key filter that does not exclude some keys, and
// so may confirm one. hashes returns their HashKey for a filter, or nothing if it cannot.
func Reveals(ctx context.Context, object []byte, hashes func(*Index) []uint64) bool {
	if !HasFilter(object) {
		return false
	}
	x := &Index{end: int64(len(object)), tail: object}
	size, err := footerSize(object)
	if err != nil || size > x.end {
		return true
	}
	x.footer, err = parseFooter(object[x.end-size:])
	if x.start = x.end - size - sizeOf(x.blocks); err != nil || x.start < 0 {
		return true
	}
	wanted := hashes(x)
	ranges, err := x.Probe(ctx, wanted)
	return err != nil || len(wanted) == 0 || len(ranges) > 0
}
