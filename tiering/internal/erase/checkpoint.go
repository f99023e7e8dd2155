package erase

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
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
	// All segments of a run are read again if one of them changes.
	maxRun         = 64
	maxRunLogBytes = 4 << 30

	runHashBytes       = 16
	runBytes           = 8 + 1 + runHashBytes + 8 // base offset, count, hash, bitmap of the skipped segments
	checkpointInterval = 10 * time.Second
)

// A scanStore keeps what spares an erasure reads: its checkpoints, and the hashes of its keys for key filters.
type scanStore interface {
	ErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32) (data []byte, verified bool, err error)
	SaveErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32, data []byte, skipped int) error
	ErasureFilterHashes(ctx context.Context, id uuid.UUID) (bySeed map[uuid.UUID][]uint64, fullScan bool, err error)
}

func runBase(run []byte) int64     { return int64(binary.BigEndian.Uint64(run)) }
func runSkipped(run []byte) uint64 { return binary.BigEndian.Uint64(run[runBytes-8:]) }

// appendRun appends all but the bitmap. It also hashes the erasure's bounds, on which it depends what is clean.
func appendRun(data []byte, run []metadata.RemoteSegment, e commitlog.Erasure) []byte {
	hashed := binary.AppendVarint(binary.AppendVarint(nil, e.End), int64(e.LeaderEpoch))
	for i := range run {
		hashed = append(hashed, run[i].Objects().ID[:]...)
	}
	sum := sha256.Sum256(hashed)
	data = append(binary.BigEndian.AppendUint64(data, uint64(run[0].BaseOffset)), byte(len(run)))
	return append(data, sum[:runHashBytes]...)
}

// A checkpoint is that of one erasure in one partition, during a scan. Only the current page is unpacked.
type checkpoint struct {
	id      uuid.UUID
	dryRun  bool
	erasure commitlog.Erasure
	objects map[uuid.UUID]inspection // of the erasure's partitionState

	before, after []byte // the runs of earlier and of later pages
	saved         []byte
	skippedUnread int // segments that are not live
}

// resume begins with the runs of a stored checkpoint.
func (c *checkpoint) resume(data []byte) {
	c.saved, c.after = data, data[:len(data)-len(data)%runBytes]
}

// enter marks the segments of the next page as clean that the checkpoint has, and ignores runs that do not match.
// The page is the first n of rows. The others are for a run that goes beyond it.
func (c *checkpoint) enter(rows []metadata.RemoteSegment, n int) {
	for n > 0 && len(c.after) > 0 && runBase(c.after) < rows[n-1].EndOffset {
		stored := c.after
		c.after = c.after[runBytes:]
		first := manifest.SegmentOf(rows, runBase(stored))
		run := rows[first:min(len(rows), first+int(stored[8]))]
		if len(run) == 0 || !bytes.HasPrefix(stored, appendRun(nil, run, c.erasure)) {
			continue
		}
		for i := range run {
			c.objects[run[i].ID] = inspection{skipped: runSkipped(stored)>>i&1 == 1}
		}
		if first+len(run) > n {
			c.after = append(c.encode(run[n-first:]), c.after...)
		}
	}
}

// isDone reports whether a live segment needs no more work. A dry run has noted what it has found.
func (c *checkpoint) isDone(id uuid.UUID) bool {
	found, known := c.objects[id]
	return known && (!found.holds || c.dryRun)
}

func (c *checkpoint) encode(page []metadata.RemoteSegment) (data []byte) {
	for len(page) > 0 {
		n, size, skipped := 0, int64(0), uint64(0)
		for ; n < min(len(page), maxRun) && size < maxRunLogBytes && c.isDone(page[n].ID); n++ {
			size += page[n].LogBytes
			if c.objects[page[n].ID].skipped {
				skipped |= 1 << n
			}
		}
		if n > 0 {
			data = binary.BigEndian.AppendUint64(appendRun(data, page[:n], c.erasure), skipped)
		}
		page = page[max(n, 1):]
	}
	return data
}

// leave packs a page, and forgets its segments: a broker may lead millions. The oldest of the partition stay, because
// retention is about to break their run.
func (c *checkpoint) leave(page []metadata.RemoteSegment) {
	oldest := len(c.before) == 0
	c.before = append(c.before, c.encode(page)...)
	for i := range page {
		if c.isDone(page[i].ID) && (!oldest || i >= maxRun) {
			delete(c.objects, page[i].ID)
		}
	}
}

// save stores the checkpoint with the current page, if it has changed.
func (c *checkpoint) save(ctx context.Context, store scanStore, partition int32, page []metadata.RemoteSegment) error {
	data, skipped := slices.Concat(c.before, c.encode(page), c.after), c.skippedUnread
	if skipped == 0 && bytes.Equal(data, c.saved) {
		return nil
	}
	for run := range slices.Chunk(data, runBytes) {
		skipped += bits.OnesCount64(runSkipped(run))
	}
	err := store.SaveErasureCheckpoint(ctx, c.id, partition, data, skipped)
	if err == nil {
		c.saved = data
	}
	return err
}
