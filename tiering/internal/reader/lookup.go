package reader

import (
	"context"
	"math"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// await repeats get until it has a value, an error, or ctx ends.
func await[T any](ctx context.Context, get func() (T, <-chan struct{}, error)) (T, error) {
	for {
		v, wait, err := get()
		if err != nil || wait == nil {
			return v, err
		}

		// The end of wait does not promise a value. It says when to look again.
		select {
		case <-wait:
		case <-ctx.Done():
			var none T
			return none, ctx.Err()
		}
	}
}

// Table waits for the chunk table and the transaction index of a live segment.
func (r *Reader) Table(ctx context.Context, row *metadata.RemoteSegment) (*segment.Bundle, error) {
	return await(ctx, func() (*segment.Bundle, <-chan struct{}, error) { return r.table(row) })
}

// Chunk waits for the bytes of p's chunk, which nobody may change. It is for searches, which need a
// chunk once: the cache may evict it before those that consumers read.
func (r *Reader) Chunk(ctx context.Context, p Place) ([]byte, error) {
	defer r.chunks.finished(p.key())
	return await(ctx, func() ([]byte, <-chan struct{}, error) { return r.chunk(p) })
}

// NewestTime implements fetch.RemoteReader.
func (r *Reader) NewestTime(ctx context.Context, tp metadata.TopicPartition, from, upTo int64) (int64, error) {
	return lookUp(ctx, r, tp, func(x *manifest.Index) (int64, error) { return x.MaxTimestamp(r.loader(x), from, upTo) })
}

// OffsetForTimestamp implements fetch.RemoteReader: segments and chunks are passed over by their
// greatest timestamps. The search ends at a passed gap, which may have the record.
func (r *Reader) OffsetForTimestamp(ctx context.Context, tp metadata.TopicPartition, ts,
	from int64) (commitlog.TimestampOffset, bool, error) {
	return r.search(ctx, tp, r.host.BoundsOf(tp), ts, from)
}

func (r *Reader) search(ctx context.Context, tp metadata.TopicPartition, local manifest.LocalBounds, ts,
	from int64) (found commitlog.TimestampOffset, ok bool, _ error) {
	for {
		var limit int64
		row, err := lookUp(ctx, r, tp, func(x *manifest.Index) (*metadata.RemoteSegment, error) {
			limit = local.Limit(x, from, math.MaxInt64)
			return x.FirstSince(r.loader(x), from, ts)
		})
		if row == nil || row.BaseOffset >= limit {
			return found, false, err
		}
		if found, ok, err = r.inSegment(ctx, Place{Rows: []metadata.RemoteSegment{*row}}, ts, from); ok || err != nil {
			return found, ok, err
		}
		from = row.EndOffset
	}
}

// inSegment finds the first record of p's segment with a timestamp of at least ts at or behind
// offset from.
func (r *Reader) inSegment(ctx context.Context, p Place, ts, from int64) (commitlog.TimestampOffset, bool, error) {
	if known, isKnown := r.searches.since(p.Row(), ts, from); isKnown {
		return known.at, known.found, nil
	}
	at, found, err := r.searchChunks(ctx, p, ts, from)
	if err == nil {
		r.searches.putSince(p.Row(), ts, from, searchResult{at, found})
	}
	return at, found, err
}

func (r *Reader) searchChunks(ctx context.Context, p Place, ts, from int64) (found commitlog.TimestampOffset, ok bool,
	err error) {
	if p.Table, err = r.Table(ctx, p.Row()); err != nil {
		return found, false, err
	}

	chunks := p.Table.Chunks
	for p.Chunk = segment.ChunkOf(chunks, from); p.Chunk < len(chunks); p.Chunk++ {
		p.Chunk = segment.ChunkSince(chunks, p.Chunk, ts)
		if p.Chunk == len(chunks) {
			break
		}

		// The record with the timestamp that the table names may lie before from. Then
		// a later chunk has the answer.
		if found, ok, err = r.searchChunk(ctx, p, ts, from); ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// searchChunk is inSegment for p's chunk. It downloads only the blocks that may have the record.
func (r *Reader) searchChunk(ctx context.Context, p Place, ts, from int64) (found commitlog.TimestampOffset, ok bool,
	err error) {
	places, err := await(ctx, func() ([]Place, <-chan struct{}, error) { return r.blocksFrom(p, from, true) })
	if err != nil {
		return found, false, err
	}
	if len(places) == 0 {
		places = []Place{p}
	}

	for _, place := range places {
		if place.chunk().MaxTimestamp < ts {
			continue
		}
		data, err := r.Chunk(ctx, place)
		if err != nil {
			return found, false, err
		}
		found, ok, err = firstSince(data, ts, from)
		if ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// MaxTimestamp implements fetch.RemoteReader. It returns the first record that has the greatest
// timestamp of those at or behind from. The rows say what the greatest timestamps of whole segments
// are, and the chunk table those of whole chunks. Only the chunk that holds from has to be
// searched, and the one that has the record.
func (r *Reader) MaxTimestamp(ctx context.Context, tp metadata.TopicPartition,
	from int64) (found commitlog.TimestampOffset, ok bool, err error) {
	first, err := lookUp(ctx, r, tp, func(x *manifest.Index) ([]metadata.RemoteSegment, error) {
		return x.Next(r.loader(x), from)
	})
	if err != nil {
		return found, false, err
	}

	// The greatest timestamp of the segment that holds from may be that of a record before from.
	best := int64(-1)
	if first != nil && first[0].BaseOffset < from {
		if found, ok, err = r.maxInSegment(ctx, Place{Rows: first}, from); err != nil {
			return found, false, err
		}
		if ok {
			best = found.Timestamp
		}
		from = first[0].EndOffset
	}

	later, err := r.NewestTime(ctx, tp, from, math.MaxInt64)
	if err != nil || later <= best {
		return found, ok && err == nil, err
	}
	return r.search(ctx, tp, manifest.LocalBounds{First: math.MaxInt64}, later, from)
}

// maxInSegment finds the first record of p's segment that has the greatest timestamp at or behind
// offset from, which lies in it.
func (r *Reader) maxInSegment(ctx context.Context, p Place, from int64) (commitlog.TimestampOffset, bool, error) {
	key := searchKeyOf(p.Row(), searchMax, 0, from)
	if known, isKnown := r.searches.Get(key); isKnown {
		return known.at, known.found, nil
	}
	at, found, err := r.maxInChunks(ctx, p, from)
	if err == nil {
		r.searches.Put(key, searchResult{at, found}, 1)
	}
	return at, found, err
}

func (r *Reader) maxInChunks(ctx context.Context, p Place, from int64) (found commitlog.TimestampOffset, ok bool,
	err error) {
	if p.Table, err = r.Table(ctx, p.Row()); err != nil ||
		len(p.Table.Chunks) == 0 {
		return found, false, err
	}

	p.Chunk = segment.ChunkOf(p.Table.Chunks, from)
	data, err := r.Chunk(ctx, p)
	if err != nil {
		return found, false, err
	}

	best := int64(-1)
	err = walkSince(data, 0, from, func(at commitlog.TimestampOffset) bool {
		if at.Timestamp > best {
			found = at
			ok = true
			best = at.Timestamp
		}
		return true
	})
	if err != nil {
		return found, false, err
	}

	// The chunks behind this one lie wholly behind from, so their greatest timestamps count.
	for i := p.Chunk + 1; i < len(p.Table.Chunks); i++ {
		newest, err := r.newestOfChunk(ctx, p, i)
		if err != nil {
			return found, false, err
		}
		best = max(best, newest)
	}
	if best < 0 || ok && best == found.Timestamp {
		return found, ok, nil
	}
	return r.inSegment(ctx, p, best, from)
}

// firstSince finds the first record in a run of batches with a timestamp of at least ts at or
// behind offset from.
func firstSince(data []byte, ts, from int64) (found commitlog.TimestampOffset, ok bool, err error) {
	err = walkSince(data, ts, from, func(at commitlog.TimestampOffset) bool {
		found = at
		ok = true
		return false
	})
	return found, ok, err
}

// walkSince calls visit for the records in a run of batches with a timestamp of at least ts at or
// behind offset from, until it returns false.
func walkSince(data []byte, ts, from int64, visit func(commitlog.TimestampOffset) bool) error {
	for len(data) > 0 {
		b, rest, err := record.Split(data)
		if err != nil {
			return err
		}
		data = rest

		// The header of a batch tells enough to pass over it, without unpacking its records.
		if b.MaxTimestamp() < ts || b.LastOffset() < from {
			continue
		}

		goOn := true
		err = b.Times(from, func(timestamp, offset int64) bool {
			goOn = timestamp < ts || visit(commitlog.TimestampOffset{Timestamp: timestamp, Offset: offset,
				LeaderEpoch: b.LeaderEpoch()})
			return goOn
		})
		if err != nil || !goOn {
			return err
		}
	}
	return nil
}

// Aborted implements fetch.RemoteReader: only segments whose row says that they have aborted
// transactions are asked, and those before a gap.
//
// A marker may be in a later segment than the records, and another broker may have uploaded that
// one since the rows were read. So the rows have to reach the offset at which the log begins.
// Without the marker, readers would take the records for committed ones. Only markers that are lost
// for good are not waited for.
func (r *Reader) Aborted(tp metadata.TopicPartition, from, upTo, local int64) ([]commitlog.AbortedTxn, <-chan struct{},
	error) {
	rows, wait, err := r.rowsWith(tp, max(from, r.catalog.Lost.LastLeft(tp, local-1)))
	if wait != nil || err != nil {
		return nil, wait, err
	}
	txns, _, wait, err := r.abortedIn(rows, from, upTo)
	return txns, wait, err
}

// abortedIn returns the transactions in [from, upTo) that rows abort. last says that later segments abort no more.
func (r *Reader) abortedIn(rows *manifest.Index, from, upTo int64) (txns []commitlog.AbortedTxn, last bool,
	_ <-chan struct{}, _ error) {
	var cut []commitlog.AbortedTxn
	for source, err := range rows.MayAbort(r.loader(rows), from) {
		row, wait, err := orWait(source.Row, err)
		if row == nil {
			return nil, false, wait, err
		}
		if row.HasTxnIndex {
			table, wait, err := r.table(row)
			if wait != nil || err != nil {
				return nil, false, wait, err
			}
			if txns, last = commitlog.AppendAborted(txns, table.TxnIndex, from, upTo); last {
				break
			}
		}
		if source.BeforeGap {
			index, wait, err := r.abortsBeforeGap(rows, row)
			if wait != nil || err != nil {
				return nil, false, wait, err
			}
			cut, _ = commitlog.AppendAborted(cut, index, from, upTo)
		}
	}

	// A segment behind the gap may list them, too.
	for _, a := range cut {
		if !slices.ContainsFunc(txns, func(b commitlog.AbortedTxn) bool { return b.FirstOffset == a.FirstOffset }) {
			txns = append(txns, a)
		}
	}
	return txns, last, nil, nil
}

// newestOfChunk returns the greatest timestamp in chunk i of p's segment. It has to read the last
// chunk of a part for that.
func (r *Reader) newestOfChunk(ctx context.Context, p Place, i int) (int64, error) {
	if !segment.EndsPart(p.Table, p.Row(), i) {
		return p.Table.Chunks[i].MaxTimestamp, nil
	}
	p.Chunk = i
	data, err := r.Chunk(ctx, p)
	return segment.NewestOfBatches(data), err
}
