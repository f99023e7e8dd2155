package pin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"varve/internal/base/reserve"
	"varve/metadata"
	"varve/tiering/internal/reader"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	// chunkTimeout is for a store that falls silent.
	chunkTimeout = 2 * time.Minute
	// passTime is after how long a pass begins no more downloads, so that the next one sees what has changed.
	passTime = 10 * time.Second
)

// downloadMissing pins what the chosen partitions lack, as far as the disk has room.
func (pn *Pinner) downloadMissing(ctx context.Context) error {
	began := time.Now()
	available := sync.OnceValue(pn.availableBytes) // it looks at every log
	taken := int64(0)

	round := pn.downloads.Round()
	for _, t := range pn.chosen {
		if t.isComplete || time.Since(began) > passTime {
			continue
		}
		round.Do(ctx, t.key, t.seen.leaderEpoch, func() error {
			missing := pn.missingOf(&t.need)
			bytes := missing.bytes()
			if bytes > 0 && taken+bytes > available() {
				return fmt.Errorf("%w for %d bytes", reserve.ErrNoSpace, bytes)
			}
			taken += bytes

			err := pn.download(ctx, t.key, &missing)
			t.isComplete = err == nil
			return err
		})
	}
	pn.downloads.RetainOnly(func(tp metadata.TopicPartition) bool { return pn.replicas[tp] != nil })
	return round.Wait(ctx)
}

// availableBytes returns the free space of the cache's disk, and what local copies take. One pinned file must not make
// way for another.
func (pn *Pinner) availableBytes() int64 {
	if len(pn.Config.Dirs) == 0 {
		return math.MaxInt64
	}
	return pn.Disk.Available(pn.Config.Dirs[0]) - pn.cache.PinnedBytes()
}

// missingOf returns the segments of n of which files are missing.
func (pn *Pinner) missingOf(n *need) need {
	hasIndex := func(row metadata.RemoteSegment) bool {
		return pn.cache.IsPinned(reader.PinnedKey(&row, reader.IndexChunk))
	}
	isWhole := func(row metadata.RemoteSegment) bool {
		// The chunks have all bytes, so their number is not needed.
		bytes := int64(0)
		for i := 0; bytes < row.LogBytes; i++ {
			length := pn.cache.PinnedLength(reader.PinnedKey(&row, i))
			if length == 0 {
				return false
			}
			bytes += length
		}
		return hasIndex(row)
	}
	return need{rows: slices.DeleteFunc(slices.Clone(n.rows), isWhole),
		indexOnly: slices.DeleteFunc(slices.Clone(n.indexOnly), hasIndex)}
}

func (pn *Pinner) download(ctx context.Context, tp metadata.TopicPartition, n *need) error {
	if dirs := pn.Config.Dirs; len(dirs) > 0 && n.bytes() > 0 {
		space, err := pn.Disk.Reserve(reserve.Request{Dir: dirs[0], Bytes: n.bytes(), Job: "pinning",
			Subject: tp.String(), KeepMinFree: true, Optional: true})
		if err != nil {
			return err
		}
		defer space.Release()
	}

	for i, row := range slices.Concat(n.rows, n.indexOnly) {
		if err := pn.pinSegment(ctx, tp, &row, i < len(n.rows)); err != nil {
			pn.NoteDamage(ctx, &row, err)
			return err
		}
	}
	return nil
}

func (pn *Pinner) pinSegment(ctx context.Context, tp metadata.TopicPartition, row *metadata.RemoteSegment,
	withChunks bool) error {
	ctx = tier.ForReading(ctx, []metadata.RemoteSegment{*row})
	bytes := row.IdxBytes + 2*min(row.LogBytes, segment.ChunkTarget) // a chunk, and its compressed form
	if err := pn.Config.Memory.Uploads.Acquire(ctx, bytes); err != nil {
		return err
	}
	defer pn.Config.Memory.Uploads.Release(bytes)

	index, err := segment.ReadIdxObject(ctx, pn.Config.Bucket, row)
	if err != nil {
		return err
	}
	table, err := segment.FetchTable(ctx, reader.IndexObject{Data: index}, row)
	if err != nil {
		return err
	}
	if err := pn.cache.Pin(pn.generation, tp, reader.PinnedKey(row, reader.IndexChunk), index); err != nil {
		return err
	}

	for i := 0; withChunks && i < len(table.Chunks); i++ {
		if err := pn.pinChunk(ctx, tp, row, table, i); err != nil {
			return err
		}
	}
	return nil
}

func (pn *Pinner) pinChunk(ctx context.Context, tp metadata.TopicPartition, row *metadata.RemoteSegment,
	table *segment.Bundle, i int) error {
	key := reader.PinnedKey(row, i)
	if pn.cache.IsPinned(key) || pn.cache.PinGeneration() != pn.generation { // the next pass begins anew
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	data, err := segment.FetchChunk(ctx, pn.Config.Bucket, table, row, i)
	if err != nil {
		return err
	}
	return pn.cache.Pin(pn.generation, tp, key, data)
}
