package rewrite

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// A checkpoint lists runs of live segments that lack an erasure's keys, each with a hash of their ids. Objects never
// change, so a run with the same hash is still clean, whatever has edited or restored the manifest since.
const (
	maxRun             = 64 // segments; all are read again if one of them changes
	runHashBytes       = 16
	runBytes           = 8 + 1 + runHashBytes // base offset, count, hash
	checkpointInterval = 10 * time.Second
)

// checkpointStore is what an Erasures also is, unless it is a store of the released API.
type checkpointStore interface {
	ErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32) ([]byte, error)
	SaveErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32, data []byte) error
}

// appendRun also hashes the bounds of the erasure, on which it depends what is clean.
func appendRun(data []byte, run []metadata.RemoteSegment, e commitlog.Erasure) []byte {
	hashed := binary.AppendVarint(binary.AppendVarint(nil, e.End), int64(e.LeaderEpoch))
	for i := range run {
		hashed = append(hashed, run[i].ID[:]...)
	}
	sum := sha256.Sum256(hashed)
	data = append(binary.BigEndian.AppendUint64(data, uint64(run[0].BaseOffset)), byte(len(run)))
	return append(data, sum[:runHashBytes]...)
}

func encodeCheckpoint(live []metadata.RemoteSegment, e commitlog.Erasure, isClean func(uuid.UUID) bool) (data []byte) {
	for from, to := 0, 0; from < len(live); from = max(to, from+1) {
		for to = from; to < min(len(live), from+maxRun) && isClean(live[to].ID); {
			to++
		}
		if to > from {
			data = appendRun(data, live[from:to], e)
		}
	}
	return data
}

// cleanRuns returns the runs of live that a checkpoint proves clean. It ignores whatever does not match.
func cleanRuns(data []byte, live []metadata.RemoteSegment, e commitlog.Erasure) (runs [][]metadata.RemoteSegment) {
	for ; len(data) >= runBytes; data = data[runBytes:] {
		run := live[manifest.SegmentOf(live, int64(binary.BigEndian.Uint64(data))):]
		if run = run[:min(len(run), int(data[8]))]; len(run) > 0 && bytes.HasPrefix(data, appendRun(nil, run, e)) {
			runs = append(runs, run)
		}
	}
	return runs
}

// A checkpointer saves the progress of one pass over a partition.
type checkpointer struct {
	j         *erasureJob
	store     checkpointStore // nil: nothing is saved
	partition int32
	erasure   commitlog.Erasure
	live      []metadata.RemoteSegment // with the ids of their replacements
	saved     []byte
	savedAt   time.Time
}

// resume marks the segments as read that the partition's checkpoint has. The result owns live.
func (j *erasureJob) resume(ctx context.Context, partition int32, live []metadata.RemoteSegment,
	erasure commitlog.Erasure) (c *checkpointer, err error) {
	c = &checkpointer{j: j, partition: partition, erasure: erasure, live: live, savedAt: time.Now()}
	if c.store, _ = j.store.(checkpointStore); c.store != nil {
		c.saved, err = c.store.ErasureCheckpoint(ctx, j.ID, partition)
	}
	for _, run := range cleanRuns(c.saved, live, erasure) {
		for i := range run {
			j.objects[run[i].ID] = nil
		}
	}
	return c, err
}

// save ignores errors, which only cost reads after a restart.
func (c *checkpointer) save(ctx context.Context) {
	for i := range c.live {
		if by, replaced := c.j.replacedBy[c.live[i].ID]; replaced {
			c.live[i].ID = by
		}
	}
	clear(c.j.replacedBy)
	data := encodeCheckpoint(c.live, c.erasure, func(id uuid.UUID) bool {
		found, read := c.j.objects[id]
		return read && found == nil
	})
	if c.store != nil && !slices.Equal(data, c.saved) &&
		c.store.SaveErasureCheckpoint(ctx, c.j.ID, c.partition, data) == nil {
		c.saved = data
	}
	c.savedAt = time.Now()
}

// close saves, also while the broker stops. Then the job forgets the full runs: a broker may lead millions of segments.
func (c *checkpointer) close(ctx context.Context) {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), erasureTimeout)
		defer cancel()
	}
	c.save(ctx)
	for _, run := range cleanRuns(c.saved, c.live, c.erasure) {
		for i := 0; len(run) == maxRun && i < maxRun; i++ {
			delete(c.j.objects, run[i].ID)
		}
	}
}
