// Package tombstone names the objects by which erasure and compaction tell a restore that a partition has given
// up segments whose objects stay, because a fork, its original or the source of a clone has them, too.
//
// The lineage of a rewritten segment says the same, but only until retention deletes that segment.
package tombstone

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/metadata"
)

// Prefix begins the keys of all tombstones.
const Prefix = "erased/"

// A Tombstone stands for segments of one partition. Its key has all fields.
type Tombstone struct {
	metadata.TopicPartition
	From, To int64
	// Segment is the one with the offsets [From, To). uuid.Nil stands for all segments within these
	// that share the objects of another topic.
	Segment uuid.UUID
	// Incarnation is that of the cluster which wrote the tombstone.
	Incarnation uuid.UUID
}

// Of returns the tombstone of one segment.
func Of(s *metadata.RemoteSegment) Tombstone {
	return Tombstone{TopicPartition: s.TopicPartition, From: s.BaseOffset, To: s.EndOffset, Segment: s.ID}
}

// Covers reports whether t stands for a segment of its partition.
func (t Tombstone) Covers(s *metadata.RemoteSegment) bool {
	return t.Segment == s.ID ||
		t.Segment == uuid.Nil && s.Shares != nil && t.From <= s.BaseOffset && s.EndOffset <= t.To
}

// Key returns the key of t's object.
func (t Tombstone) Key() string {
	return fmt.Sprintf("%s%s/%d_%d_%d_%s_%s", Prefix, t.TopicID, t.Partition, t.From, t.To, t.Segment, t.Incarnation)
}

// Parse is the inverse of Key. ok is false for any other key.
func Parse(key string) (t Tombstone, ok bool) {
	var topic, segment, incarnation string
	fields := strings.NewReplacer("/", " ", "_", " ").Replace(strings.TrimPrefix(key, Prefix))

	// After any error the key of t is another one.
	_, _ = fmt.Sscan(fields, &topic, &t.Partition, &t.From, &t.To, &segment, &incarnation)
	t.TopicID, _ = uuid.Parse(topic)
	t.Segment, _ = uuid.Parse(segment)
	t.Incarnation, _ = uuid.Parse(incarnation)
	return t, t.Key() == key
}

// OfUnshared returns tombstones for the offsets in which a fork shares nothing any more. rows are all
// segments of its partition tp. An erasure cannot tell whether what it has shared there had the keys.
func OfUnshared(tp metadata.TopicPartition, rows []metadata.RemoteSegment) (all []Tombstone) {
	rows = slices.DeleteFunc(slices.Clone(rows), func(s metadata.RemoteSegment) bool { return s.Shares == nil })
	slices.SortFunc(rows, func(a, b metadata.RemoteSegment) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	var next int64
	for _, row := range append(rows, metadata.RemoteSegment{BaseOffset: math.MaxInt64}) {
		if next < row.BaseOffset {
			all = append(all, Tombstone{TopicPartition: tp, From: next, To: row.BaseOffset})
		}
		next = max(next, row.EndOffset)
	}
	return all
}
