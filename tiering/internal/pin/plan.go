package pin

import (
	"cmp"
	"iter"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/reader"
	"varve/tiering/internal/segment"
)

// blockBytes is what a file may take of a disk beyond its length.
const blockBytes = 4096

// A need is what a replica has to pin, so that its partition can be read without the bucket.
type need struct {
	rows      []metadata.RemoteSegment // with their chunks
	indexOnly []metadata.RemoteSegment // the log has their records, but read_committed looks at their aborts
	isLarge   bool                     // it is too much, and nothing is pinned
}

// maxSegments bounds how many of a partition's segments are looked at.
const maxSegments = 10_000

// needOf takes the live segments from the log start on. A partition is small as long as those that the log does not
// serve are, since a pass will shrink the others. These are pinned too as far as they fit: a pass, or local retention,
// may take them from the log at any time.
func needOf(live iter.Seq2[metadata.RemoteSegment, error], localStart int64) (n need, _ error) {
	bytes, count := int64(0), 0
	for row, err := range live {
		if err != nil {
			return need{}, err
		}
		bytes += row.LogBytes
		count++

		switch {
		case count > maxSegments, bytes > replica.SmallLog && row.BaseOffset < localStart:
			return need{isLarge: true}, nil
		case segment.IsWithdrawn(&row): // nobody can read it
		case bytes <= replica.SmallLog:
			n.rows = append(n.rows, row)
		case localStart == 0: // nothing is read from the bucket yet
			return need{isLarge: true}, nil
		case row.HasTxnIndex:
			n.indexOnly = append(n.indexOnly, row)
		}
	}
	return n, nil
}

// bytes returns how much of the disk n takes at most.
func (n *need) bytes() (sum int64) {
	for i := range n.rows {
		chunks := n.rows[i].LogBytes/segment.ChunkTarget + 1
		sum += n.rows[i].LogBytes + n.rows[i].IdxBytes + (chunks+1)*blockBytes
	}
	for i := range n.indexOnly {
		sum += n.indexOnly[i].IdxBytes + blockBytes
	}
	return sum
}

// addSegments adds those of n to a set, by the names that they have in the cache.
func (n *need) addSegments(set map[uuid.UUID]bool) {
	for _, row := range slices.Concat(n.rows, n.indexOnly) {
		set[reader.PinnedKey(&row, reader.IndexChunk).Segment] = true
	}
}

// choose returns the replicas whose needs fit into capacity, the smallest first. Half a partition is of no use.
func choose(all []*tracked, capacity int64) []*tracked {
	slices.SortFunc(all, func(a, b *tracked) int {
		return cmp.Or(cmp.Compare(a.bytes, b.bytes), slices.Compare(a.key.TopicID[:], b.key.TopicID[:]),
			cmp.Compare(a.key.Partition, b.key.Partition))
	})
	for i, t := range all {
		capacity -= t.bytes
		if capacity < 0 {
			return all[:i]
		}
	}
	return all
}
