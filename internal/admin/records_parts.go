package admin

import (
	"cmp"
	"fmt"
	"slices"

	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
)

// A removedPart is what was removed from one copy of a compacted log: segments by offset, without a
// gap. Behind it, another part may lack the tombstones of its values. So a topic gets only one.
type removedPart []postgres.Removal

func (p removedPart) base() int64 { return p[0].BaseOffset }

func (p removedPart) last() *postgres.Removal { return &p[len(p)-1] }

func (p removedPart) end() int64 { return p.last().EndOffset }

// choosePart returns the segments of part n of each partition, and a line for each other part. all
// are in the order of partitions and offsets.
func choosePart(all []postgres.Removal, n int) (chosen []postgres.Removal, others []string) {
	for len(all) > 0 {
		tp := all[0].TopicPartition
		count := 1
		for count < len(all) && all[count].TopicPartition == tp {
			count++
		}

		for i, part := range removedParts(all[:count]) {
			if i+1 == n {
				chosen = append(chosen, part...)
				continue
			}
			others = append(others, fmt.Sprintf("offsets %s of partition %d come back only apart from the rest: "+
				"use `part` %d", textfmt.OffsetRange(part.base(), part.end()), tp.Partition, i+1))
		}
		all = all[count:]
	}
	return chosen, others
}

// isOfCopy reports whether one of segments is of the copy of a compacted log.
func isOfCopy(segments []postgres.Removal) bool {
	return slices.ContainsFunc(segments, func(s postgres.Removal) bool { return s.IsOfCopy() })
}

// removedParts divides the removed segments of one partition. Those of a log that is not compacted
// are one part. The part with the most offsets comes first, unless a newer one has some of them.
func removedParts(segments []postgres.Removal) (parts []removedPart) {
	// The new topic can have each offset only once.
	if !isOfCopy(segments) {
		return []removedPart{withoutOverlaps(segments)}
	}

	// If two segments begin where a part ends, the older one is of the same copy.
	segments = slices.SortedStableFunc(slices.Values(segments), func(a, b postgres.Removal) int {
		return cmp.Or(cmp.Compare(a.BaseOffset, b.BaseOffset), a.CreatedAt.Compare(b.CreatedAt))
	})
	for _, s := range segments {
		i := slices.IndexFunc(parts, func(p removedPart) bool {
			return p.end() == s.BaseOffset && !p.last().EndsCopy()
		})
		if i < 0 {
			parts = append(parts, removedPart{s})
		} else {
			parts[i] = append(parts[i], s)
		}
	}

	rank := func(p removedPart) int64 {
		if slices.ContainsFunc(parts, p.isOutdatedBy) {
			return 0
		}
		return p.end() - p.base()
	}
	return slices.SortedStableFunc(slices.Values(parts), func(a, b removedPart) int {
		return cmp.Compare(rank(b), rank(a))
	})
}

// isOutdatedBy reports whether other has offsets of p, and is of a newer copy.
func (p removedPart) isOutdatedBy(other removedPart) bool {
	return other.base() < p.end() && p.base() < other.end() && other.last().CreatedAt.After(p.last().CreatedAt)
}
