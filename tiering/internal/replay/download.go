package replay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/base/spill"
	"varve/internal/bucket/objstore"
	"varve/tiering/internal/tail"
)

// maxBuffered is how many bytes of slices are in memory at a time, unless one is larger.
const maxBuffered = 32 << 20

// maxWanted is from how many slices on they are read, before further shards are loaded.
const maxWanted = 200_000

// download reads the slices of all plans into scratch, and locates them there. Another leader may have shipped what
// turns out to be damaged, so it plans again until all that is chosen is sound.
func (x *Index) download(ctx context.Context, all []*partition, scratch *spool) (err error) {
	for len(all) > 0 && err == nil {
		all, err = x.downloadOnce(ctx, all, scratch)
	}
	return err
}

// downloadOnce returns the partitions of which it has read something.
func (x *Index) downloadOnce(ctx context.Context, all []*partition, scratch *spool) (again []*partition, _ error) {
	wanted, objects := x.cfg.Spill.NewTable(rowBytes), map[*object]bool{}
	defer wanted.Close()
	err := x.withSlices(all, func(p *partition) error {
		before := scratch.size
		p.plan()
		for _, piece := range p.pieces {
			if piece.state == unread {
				piece.spooledAt, objects[piece.object] = scratch.reserve(piece.bytes), true
				piece.addTo(wanted, piece.object.number)
			}
		}
		if scratch.size > before {
			again = append(again, p)
			return cmp.Or(ctx.Err(), scratch.open())
		}
		return x.finishPlan(p, scratch)
	})
	if err != nil {
		return nil, err
	}
	return again, x.readWanted(ctx, wanted, len(objects), scratch)
}

// finishPlan locates the pieces of p, which are all read. REQUIRES: withSlices.
func (x *Index) finishPlan(p *partition, scratch *spool) error {
	if err := p.locate(scratch); err != nil {
		return err
	}

	differs, err := p.hasOtherBytes(scratch)
	if differs {
		p.differs = true
		p.extents = nil
		p.plan()
	}
	if p.hole == nil {
		x.findLoss(p)
	}
	return err
}

// readWanted reads each of so many objects once, and adds the outcome to x.slices.
func (x *Index) readWanted(ctx context.Context, wanted *spill.Table, objects int, scratch *spool) error {
	buffers, cfg, done := cmp.Or(x.cfg.Memory, memory.NewPool(maxBuffered)), x.cfg, 0
	if x.cfg.Progress != nil {
		cfg.Progress = func(step string, n, _ int) { x.cfg.Progress(step, done+n, objects) }
	}
	for shard := 0; shard < spill.Shards; {
		var loaded []*slice
		byObject := map[*object][]*slice{}
		for ; shard < spill.Shards && len(loaded) < maxWanted; shard++ {
			if err := x.eachSlice(wanted, shard, func(s *slice) {
				loaded, byObject[s.object] = append(loaded, s), append(byObject[s.object], s)
			}); err != nil {
				return err
			}
		}

		const step = "reading tail objects"
		if done > 0 && cfg.Progress != nil {
			cfg.Progress(step, 0, objects)
		}
		err := each(ctx, cfg, step, maxRequests, slices.Collect(maps.Values(byObject)),
			func(ctx context.Context, some []*slice) error { return x.readObject(ctx, some, buffers, scratch) })
		if err != nil {
			return err
		}
		for _, s := range loaded {
			s.addTo(x.slices, s.leader.log.number)
		}
		done += len(byObject)
	}
	return nil
}

// readObject reads some slices of one object. Each is sound or unusable afterwards.
func (x *Index) readObject(ctx context.Context, some []*slice, buffers *memory.Pool, scratch *spool) error {
	slices.SortFunc(some, func(a, b *slice) int { return cmp.Compare(a.position, b.position) })
	largest := slices.MaxFunc(some, func(a, b *slice) int { return cmp.Compare(a.bytes, b.bytes) })
	key, size := largest.object.Key, min(largest.bytes, largest.object.Size)
	if err := buffers.Acquire(ctx, size); err != nil {
		return err
	}
	defer buffers.Release(size)

	buf := make([]byte, size)
	read := func() error { return x.readRange(ctx, some, buf, scratch) }
	err := retry(ctx, read)
	if err == nil { // once more for slices that were damaged, perhaps only in transit
		err = retry(ctx, read)
	}
	if err != nil && !isLost(err) {
		return err
	}
	whole := true
	for _, s := range some {
		if s.state != sound {
			s.state, whole = unusable, false
		}
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return x.loadRevision(ctx, key)
	}
	if !whole {
		x.noteDamage(key)
	}
	return nil
}

// readRange reads with one request those of some that are not sound yet, and that the object is long
// enough for.
func (x *Index) readRange(ctx context.Context, some []*slice, buf []byte, scratch *spool) error {
	some = slices.DeleteFunc(slices.Clone(some), func(s *slice) bool {
		return s.state == sound || s.position+s.bytes > s.object.Size
	})
	if len(some) == 0 {
		return nil
	}
	key, at, last := some[0].object.String(), some[0].position, some[len(some)-1]
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := x.cfg.Bucket.Get(ctx, key, at, last.position+last.bytes-at)
	if err != nil {
		return err
	}
	body = objstore.Lively(body, objstore.DefaultSilence, cancel)
	defer func() { _ = body.Close() }()

	for _, s := range some {
		batches := buf[:s.bytes]
		if _, err = io.CopyN(io.Discard, body, s.position-at); err == nil {
			_, err = io.ReadFull(body, batches)
		}
		if err != nil {
			return &objstore.ObjectError{Op: "get", Key: key, Err: err}
		}
		if at = s.position + s.bytes; !s.check(batches) {
			continue
		}
		if err := scratch.write(batches, s.spooledAt); err != nil {
			return err
		}
		s.state = sound
	}
	return nil
}

// check reports whether batches are those of s, and notes whether any is transactional.
func (s *slice) check(batches []byte) bool {
	stated := tail.Slice{BaseOffset: s.base, EndOffset: s.end, Bytes: s.bytes, CRC32C: s.crc}
	if stated.Check(batches) != nil {
		return false
	}
	for b, rest, err := record.Split(batches); err == nil; b, rest, err = record.Split(rest) {
		s.transactional = s.transactional || b.Transactional()
	}
	return true
}
