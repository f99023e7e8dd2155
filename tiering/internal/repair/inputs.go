package repair

import (
	"context"
	"slices"

	"varve/internal/bucket/compaction"
	"varve/internal/bucket/objstore"
	"varve/internal/inventory/tombstone"
	"varve/metadata"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// reviveInputs puts the segments that compaction has made row of in its place. No replica has the records of a result.
// ok is false unless the bucket still has all of them.
//
// A restore that finds row in its backup takes the same inputs: at once if the objects of row are deleted by then, and
// else by this repair.
func (r *Repairer) reviveInputs(ctx context.Context, p tier.Partition, epoch int32,
	row *metadata.RemoteSegment) (ok bool, _ error) {
	held, err := r.Store.HeldInputs(ctx, p.Key(), row.BaseOffset, row.EndOffset)
	if err != nil {
		return false, err
	}
	if held, err = r.withoutDamaged(ctx, held); err != nil {
		return false, err
	}
	if held, err = r.withoutBarred(ctx, p.Key(), held); err != nil {
		return false, err
	}

	edit := r.EditOf(p, epoch, metadata.CauseRepair, row.ID)
	edit.Add = compaction.Cover(held, max(row.BaseOffset, p.Offsets().LogStart), row.EndOffset)
	if len(edit.Add) == 0 {
		return false, nil
	}
	defer r.Catalog.Forget(p.Key())
	err = r.Store.ReviveInputs(ctx, edit)
	return err == nil, err
}

// withoutDamaged reads only indexes: the inputs may be far larger than their result. The next pass reads all.
func (r *Repairer) withoutDamaged(ctx context.Context, inputs []metadata.RemoteSegment) (sound []metadata.RemoteSegment,
	_ error) {
	for i := range inputs {
		err := segment.VerifyMetadata(ctx, r.Config.Bucket, &inputs[i])
		if err == nil {
			sound = append(sound, inputs[i])
		} else if !segment.Damaged(ctx, r.Config.Bucket, &inputs[i], err) {
			return nil, err
		}
	}
	return sound, nil
}

// withoutBarred leaves out the inputs that stay only for another topic, and may have erased or deleted keys.
func (r *Repairer) withoutBarred(ctx context.Context, tp metadata.TopicPartition,
	inputs []metadata.RemoteSegment) ([]metadata.RemoteSegment, error) {
	if len(inputs) == 0 {
		return nil, nil
	}
	err := r.Config.Bucket.List(ctx, tombstone.Prefix+tp.TopicID.String()+"/", "", func(o objstore.ObjectInfo) bool {
		if t, ok := tombstone.Parse(o.Key); ok && t.TopicPartition == tp {
			inputs = slices.DeleteFunc(inputs, func(in metadata.RemoteSegment) bool { return t.Covers(&in) })
		}
		return true
	})
	return inputs, err
}
