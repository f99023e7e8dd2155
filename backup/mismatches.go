package backup

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/internal/base/progress"
	"varve/internal/base/spill"
	"varve/metadata"
	"varve/tiering"
)

// mismatches are the segments on which the manifest and the listing may disagree, each with all rows that name its
// objects. Their number follows what has happened since the checkpoint, so they fit into memory.
type mismatches struct {
	states map[uuid.UUID]metadata.SegmentState
	shares map[uuid.UUID]uuid.UUID // of forks: whose objects a segment has
	found  map[uuid.UUID]objects
}

// compare joins the rows of m with the listing, for whose end it waits.
func (s *Survey) compare(ctx context.Context, m Listing) (mismatches, error) {
	out := mismatches{map[uuid.UUID]metadata.SegmentState{}, map[uuid.UUID]uuid.UUID{}, map[uuid.UUID]objects{}}
	step := progress.Begin(ctx, "comparing segments with the bucket", 0)
	defer step.End()

	// By the id of the objects: the state of a row, and its own id.
	var value [1 + len(uuid.Nil)]byte
	rows := s.space.NewTable(len(value))
	defer rows.Close()
	err := m.EachSegment(ctx, func(id, objects uuid.UUID, state metadata.SegmentState) {
		value[0] = byte(state)
		copy(value[1:], id[:])
		rows.Add(objects, value[:])
		step.Add(1)
	})
	if err == nil {
		err = s.wait(ctx)
	}
	if err != nil {
		return out, err
	}

	defer s.listed.Close()
	found := map[uuid.UUID]objects{}
	for shard := 0; shard < spill.Shards && err == nil; shard++ {
		clear(found)
		err = s.listed.Each(shard, func(id uuid.UUID, value []byte) { found[id] = found[id].merge(value) })
		if err == nil {
			err = out.add(rows, shard, found)
		}
	}
	return out, err
}

// add adds the mismatches between one shard of the rows, and the same shard of the listing.
func (m mismatches) add(rows *spill.Table, shard int, found map[uuid.UUID]objects) error {
	hasRow, inDoubt := make(map[uuid.UUID]bool, len(found)), map[uuid.UUID]bool{}
	err := rows.Each(shard, func(objects uuid.UUID, value []byte) {
		state, id := metadata.SegmentState(value[0]), uuid.UUID(value[1:])
		hasRow[id] = true
		if state == metadata.SegmentIntent || state == metadata.SegmentLive && !found[objects].whole() {
			inDoubt[objects] = true
		}
	})
	if err != nil {
		return err
	}

	for id, o := range found {
		if inDoubt[id] || !hasRow[id] {
			m.found[id] = o
		}
	}
	return rows.Each(shard, func(objects uuid.UUID, value []byte) {
		if id := uuid.UUID(value[1:]); inDoubt[objects] {
			m.states[id] = metadata.SegmentState(value[0])
			if id != objects {
				m.shares[id] = objects
			}
		}
	})
}

// readReplaced adds to a.states the segments that uploads replace. The manifest must still be the checkpoint's.
func (a *adoption) readReplaced(ctx context.Context, uploads []*tiering.Bundle) error {
	var replaced []uuid.UUID
	for _, b := range uploads {
		if a.hasLineage(b) {
			replaced = append(replaced, b.Lineage.Replaces...)
		}
	}
	for ids := range slices.Chunk(replaced, forgetBatch) {
		rows, err := a.manifest.SegmentsByID(ctx, ids)
		if err != nil {
			return err
		}
		for i := range rows {
			a.states[rows[i].ID] = rows[i].State
		}
	}
	return nil
}
