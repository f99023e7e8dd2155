package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/internal/base/spill"
	"varve/metadata"
	"varve/tiering"
)

// A segmentFinder is a Live whose segments a drill can compare with the restored ones.
type segmentFinder interface {
	SegmentsByID(ctx context.Context, ids []uuid.UUID) ([]metadata.RemoteSegment, error)
}

// addLiveIDs adds the live segments of a database to ids.
func addLiveIDs(ctx context.Context, db Segments, ids *spill.Table) error {
	return db.EachSegment(ctx, func(id, _ uuid.UUID, state metadata.SegmentState) {
		if state == metadata.SegmentLive {
			ids.Add(id, nil)
		}
	})
}

// notLiveIn returns those of ids that are not live in db.
func (d Drill) notLiveIn(ctx context.Context, db Segments, ids *spill.Table) (rest []uuid.UUID, err error) {
	live := d.Spill.NewTable(0)
	defer live.Close()
	err = addLiveIDs(ctx, db, live)
	for shard := 0; shard < spill.Shards && err == nil; shard++ {
		set := map[uuid.UUID]bool{}
		if err = ids.Each(shard, func(id uuid.UUID, _ []byte) { set[id] = true }); err == nil {
			err = live.Each(shard, func(id uuid.UUID, _ []byte) { delete(set, id) })
		}
		rest = slices.AppendSeq(rest, maps.Keys(set))
	}
	return rest, err
}

// compareSegments adds to suspects the segments in whose place a restore would have other records,
// or none although it has later ones. live are those that were live when the drill began.
func (d Drill) compareSegments(ctx context.Context, live *spill.Table, restored Segments,
	suspects map[uuid.UUID]string) error {
	finder := asFinder(d.Live)
	if finder == nil {
		return nil
	}
	others, err := d.notLiveIn(ctx, restored, live)
	if err != nil {
		return err
	}
	im, err := d.Live.Snapshot(ctx)
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(id uuid.UUID) bool { return suspects[id] != "" })

	for ids := range slices.Chunk(others, forgetBatch) {
		rows, err := finder.SegmentsByID(ctx, ids)
		if err != nil {
			return err
		}
		for i := range rows {
			p := im.Partition(rows[i].TopicPartition)
			if p == nil { // its topic is deleted, or under construction
				continue
			}
			suspects[rows[i].ID], err = compareSegment(ctx, finder, restored, &rows[i], p.LogStartOffset)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// compareSegment returns what is wrong with the restored segments that have the offsets of row from
// logStart on. row is not among them. It returns nothing if there is no later one: compareEnds tells
// that.
func compareSegment(ctx context.Context, live segmentFinder, restored Segments, row *metadata.RemoteSegment,
	logStart int64) (string, error) {
	var instead []metadata.RemoteSegment
	for next := max(row.BaseOffset, logStart); next < row.EndOffset; next = instead[len(instead)-1].EndOffset {
		page, err := restored.LiveSegments(ctx, row.TopicPartition, next, 1)
		if err != nil || len(page) == 0 {
			return "", err
		}
		if page[0].BaseOffset > next {
			return fmt.Sprintf("a restore lacks offsets %d to %d of %s", next, min(page[0].BaseOffset, row.EndOffset)-1,
				tiering.LogKey(row)), nil
		}
		instead = append(instead, page[0])
	}

	// The cluster may have replaced them by row, or have begun to replace row by them.
	known, err := live.SegmentsByID(ctx, idsOf(instead))
	harmless := setOf(slices.DeleteFunc(known, func(s metadata.RemoteSegment) bool {
		return s.Reason == metadata.ReasonErased || s.Reason == metadata.CauseDisown.Reason()
	}))
	for i := range instead {
		if other := &instead[i]; !harmless[other.ID] && !sameBytes(other, row) {
			return fmt.Sprintf("a restore has other records than the cluster: %s in the place of %s",
				tiering.LogKey(other), tiering.LogKey(row)), err
		}
	}
	return "", err
}
