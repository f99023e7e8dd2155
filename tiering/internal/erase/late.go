package erase

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/segment"
)

// A store may complete an upload long after the broker has given it up. Nobody can read its object
// until then, and its source may have changed since. So it counts as one that has the keys, and the
// erasure waits until the object arrives, or until its intent is older than IntentGrace.

// markBytes is how many bytes of its id an erasure gives to the segments that it uploads.
const markBytes = 6

// newSegmentID returns the id for a segment that the erasure has rewritten. By this id every later
// leader knows that the upload has none of the keys, also if it was given up.
func (j *erasureJob) newSegmentID() uuid.UUID {
	id := uuid.New()
	copy(id[:markBytes], j.ID[:])
	return id
}

// mayBringKeys reports whether row is an upload whose object may have the keys, and was not there
// to be read. The caller has had row inspected.
func (j *erasureJob) mayBringKeys(row *metadata.RemoteSegment, erasure commitlog.Erasure) bool {
	_, read := j.part(row.TopicPartition.Partition).objects[row.ID]
	return row.State == metadata.SegmentIntent && row.BaseOffset < erasure.End && !read &&
		!bytes.HasPrefix(row.ID[:], j.ID[:markBytes])
}

// eraseArrived is EraseBucket, but from the second round on it returns the upload that the round
// has to wait for. The first round waits for none, because the disks come after it.
//
// The wait may take hours. Meanwhile it asks only for that one upload.
func (j *erasureJob) eraseArrived(ctx context.Context, p *replica.Partition,
	erasure commitlog.Erasure) (late *metadata.RemoteSegment, err error) {
	late = j.part(p.Key().Partition).late
	for {
		if late != nil {
			missing, err := j.isMissing(ctx, late)

			// Once its time is over, nothing waits for the sweeper: a pending restore would hold that up.
			if now := j.state.Now(); missing && !now.IsZero() && now.Sub(late.ChangedAt) > j.state.Config.IntentGrace {
				missing, err = false, j.store.DoomErased(ctx, late.ID, j.state.Config.Self)
			}
			if missing || err != nil {
				return late, err
			}
		}
		late, err = j.EraseBucket(ctx, p, erasure)
		if late == nil || err != nil || j.Round == 1 {
			return nil, err
		}

		// Mostly the upload has only just begun.
		if err := j.awaitTransfers(ctx, p); err != nil {
			return nil, err
		}
	}
}

// isMissing reports whether Postgres still names the objects of an upload that the bucket lacks.
func (j *erasureJob) isMissing(ctx context.Context, row *metadata.RemoteSegment) (bool, error) {
	named, err := j.store.NamedSegments(ctx, []uuid.UUID{row.ID})
	if err != nil || !named[row.ID] {
		return false, err
	}
	_, err = j.state.Config.Bucket.Stat(ctx, segment.LogKey(row))
	if errors.Is(err, objstore.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// describeLate says for which upload this broker has to wait longest. It is empty if there is none.
func (j *erasureJob) describeLate() string {
	var last *metadata.RemoteSegment
	for _, part := range j.Partitions {
		last = laterUpload(last, j.part(part.Partition).late)
	}
	if last == nil {
		return ""
	}
	return fmt.Sprintf("partition %d: an upload of offsets %d to %d was given up, and the store may still complete it "+
		"with the keys (%s): the erasure waits until it arrives, or until %s",
		last.TopicPartition.Partition, last.BaseOffset, last.EndOffset-1, segment.LogKey(last),
		last.ChangedAt.Add(j.state.Config.IntentGrace).UTC().Format(time.RFC3339))
}

// laterUpload returns the one of two intents that began later. Each may be nil.
func laterUpload(a, b *metadata.RemoteSegment) *metadata.RemoteSegment {
	if a == nil || b != nil && b.ChangedAt.After(a.ChangedAt) {
		return b
	}
	return a
}
