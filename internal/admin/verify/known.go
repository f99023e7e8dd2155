package verify

import (
	"bytes"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// rememberedRows is of how many of a partition's oldest segments a run keeps the results. Retention may remove these
// meanwhile, so that they turn up again among the removed records. Any others would be read twice.
const rememberedRows = 100

// An idSet is sorted. It takes half the memory of a map.
type idSet []uuid.UUID

func compareIDs(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) }

func (s idSet) sort() { slices.SortFunc(s, compareIDs) }

func (s idSet) has(id uuid.UUID) bool {
	_, found := slices.BinarySearchFunc(s, id, compareIDs)
	return found
}

// isSound reports whether this run or an earlier one has found a segment sound.
func (v *Verification) isSound(id uuid.UUID) bool {
	sound, known := v.sound[id]
	return sound || !known && v.earlier.has(id)
}

// forget drops the result of a segment, unless a fork needs it. So memory does not grow with history.
func (v *Verification) forget(row *metadata.RemoteSegment) {
	if !v.shared.has(row.ID) && !v.damaged[row.ID] {
		delete(v.sound, row.ID)
		delete(v.unread, row.ID)
	}
}
