package table

import (
	"cmp"
	"slices"
)

// CompareRanges orders ranges by partition and start.
func CompareRanges(a, b Range) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Start, b.Start))
}

// Normalize returns the union of lists as a new list: sorted, and without empty, overlapping or adjacent ranges.
func Normalize(lists ...[]Range) []Range {
	all := slices.Concat(lists...)
	slices.SortFunc(all, CompareRanges)

	var union []Range
	for _, r := range all {
		if last := len(union) - 1; last >= 0 && union[last].Partition == r.Partition && union[last].End >= r.Start {
			union[last].End = max(union[last].End, r.End)
		} else if r.Start < r.End {
			union = append(union, r)
		}
	}
	return union
}

// Subtract returns the offsets of a that are not in b, normalized.
func Subtract(a, b []Range) []Range {
	var rest []Range
	b = Normalize(b)
	for _, r := range Normalize(a) {
		for _, cut := range b[search(b, r.Partition, r.Start):] {
			if cut.Partition != r.Partition || cut.Start >= r.End {
				break
			}
			if cut.Start > r.Start {
				rest = append(rest, Range{r.Partition, r.Start, cut.Start})
			}
			r.Start = cut.End
		}
		if r.Start < r.End {
			rest = append(rest, r)
		}
	}
	return rest
}

// Intersect returns the offsets that are in both a and b, normalized.
func Intersect(a, b []Range) []Range { return Subtract(a, Subtract(a, b)) }

// Overlap reports whether a and b, which are normalized, share an offset.
func Overlap(a, b []Range) bool {
	return slices.ContainsFunc(a, func(r Range) bool {
		i := search(b, r.Partition, r.Start)
		return i < len(b) && b[i].Partition == r.Partition && b[i].Start < r.End
	})
}

// Contains reports whether an offset is in ranges, which are sorted and disjoint.
func Contains(ranges []Range, partition int32, offset int64) bool {
	_, ok := Find(ranges, partition, offset)
	return ok
}

// Find returns the one of sorted and disjoint ranges that has an offset, or the zero Range.
func Find(ranges []Range, partition int32, offset int64) (_ Range, ok bool) {
	i := search(ranges, partition, offset)
	if i < len(ranges) && ranges[i].Partition == partition && ranges[i].Start <= offset {
		return ranges[i], true
	}
	return Range{}, false
}

// OfPartition returns the part of sorted ranges that belongs to a partition. It shares their memory.
func OfPartition(ranges []Range, partition int32) []Range {
	return slices.Clip(ranges[search(ranges, partition, 0):search(ranges, partition+1, 0)])
}

// Count returns the number of offsets in disjoint ranges.
func Count(ranges []Range) (n int64) {
	for _, r := range ranges {
		n += r.End - r.Start
	}
	return n
}

// search returns the index of the first range that has the offset, or lies after it.
func search(ranges []Range, partition int32, offset int64) int {
	i, _ := slices.BinarySearchFunc(ranges, offset, func(r Range, offset int64) int {
		return cmp.Or(cmp.Compare(r.Partition, partition), cmp.Compare(r.End-1, offset))
	})
	return i
}
