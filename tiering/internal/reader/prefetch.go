package reader

import (
	"slices"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// leadFactor is how many times the duration of a GET a chunk is requested before it is needed. That
// leaves time to repeat a straggler.
const leadFactor = 3

// A Place is a chunk of a segment of a partition.
type Place struct {
	Rows    []metadata.RemoteSegment
	Segment int // in rows
	Table   *segment.Bundle
	Chunk   int

	all *manifest.Index // of which Rows are a part; nil: there are no others

	// With isBlock, Table has the segment's blocks in place of its chunks, and next must not be used. isInner says that
	// the block does not end its chunk.
	isBlock, isInner bool
}

// has reports whether p has a row i, and adds it if need be. It is false while its page is not in memory.
func (r *Reader) has(p *Place, i int) (ok bool, wait <-chan struct{}, err error) {
	if i == len(p.Rows) && p.all != nil {
		var more []metadata.RemoteSegment
		more, wait, err = orWait(p.all.Next(r.loader(p.all), manifest.TieredEnd(p.Rows)))
		p.Rows = append(slices.Clip(p.Rows), more...)
	}
	return i < len(p.Rows), wait, err
}

// Row returns the chunk's segment.
func (p *Place) Row() *metadata.RemoteSegment { return &p.Rows[p.Segment] }

func (p *Place) chunk() segment.Chunk { return p.Table.Chunks[p.Chunk] }

func (p *Place) key() chunkKey {
	if p.isBlock {
		return blockKey(p.Row(), p.Chunk)
	}
	return keyOf(p.Table, p.Row(), p.Chunk)
}

// next moves p to the chunk behind it, into the next segment if it must. ok is false at the end of
// history, and where the next table is not in memory: then wait or err is as of Reader.table, which
// has begun to fetch it.
func (r *Reader) next(p *Place) (ok bool, wait <-chan struct{}, err error) {
	p.Chunk++
	for p.Chunk >= len(p.Table.Chunks) {
		if ok, wait, err := r.has(p, p.Segment+1); !ok {
			return false, wait, err
		}

		t, wait, err := r.table(&p.Rows[p.Segment+1])
		if wait != nil || err != nil {
			return false, wait, err
		}

		p.Rows, p.Segment = p.Rows[p.Segment+1:], 0
		p.Table = t
		p.Chunk = 0
	}
	return true, nil, nil
}

// windowAfter notes a read as streams.read does, and returns the window of its consumer.
func (r *Reader) windowAfter(tp metadata.TopicPartition, from, to int64, bytes int) window {
	// The rest is for chunks that have been read and are being sent.
	room := r.chunks.room / 4 * 3
	if r.cfg.FetchRate != nil {
		room = min(room, r.cfg.FetchRate.BytesPerSecond()) // nobody queues behind more than a second of read-ahead
	}
	latency, transfer := r.store.estimates()
	return r.streams.read(tp, from, to, bytes, leadFactor*(latency+transfer), room)
}

// prefetch begins to fetch what is missing in the window of a consumer that has left bytes of p's
// chunk before it. Errors are for the consumer to get when it reads there.
func (r *Reader) prefetch(p Place, left int, w window, d demand) {
	current := p.Table.Chunks[p.Chunk]

	// A table takes a request of its own, so tables are fetched twice as far ahead.
	ahead := p.Row().LogBytes - int64(current.Position) - int64(current.Length) + int64(left)
	for i := p.Segment + 1; i < p.Segment+2*maxLoads && ahead < 2*min(w.bytes, w.share); i++ {
		if ok, _, _ := r.has(&p, i); !ok {
			break
		}
		_, _, _ = r.table(&p.Rows[i])
		ahead += p.Rows[i].LogBytes
	}

	d.class, d.isAhead = w.class, true
	d.isSeek, d.followsBlock = false, false
	ahead = 0
	for n := 0; n < maxLoads && int64(left)+ahead < w.bytes; n++ {
		if ok, _, _ := r.next(&p); !ok || p.Table.Chunks[p.Chunk].FirstOffset >= d.upTo {
			return
		}
		if ahead += int64(p.Table.Chunks[p.Chunk].Length); int64(current.Length)+ahead > w.share {
			return
		}
		if _, refused, _ := r.startLoad(p, d); refused {
			return
		}
	}
}
