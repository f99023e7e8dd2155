package reader

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/bucket/objstore"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

const (
	// seekRanges is into how many parallel GETs the first chunk after a seek is split, so that it
	// takes little more than the latency of one.
	seekRanges = 8
	// busyLoads is the number of loads from which on more connections would add no bandwidth.
	busyLoads = 8
)

// noGeneration keeps the chunk of a search from being moved to the disk cache.
const noGeneration = -1

// A demand says who wants a chunk.
type demand struct {
	claim   *claim // nil for a search
	class   class
	isSeek  bool // somebody waits for a first record
	isAhead bool // the consumer has not reached the chunk
	// followsBlock says that the consumer has had a block, and waits for the rest of its first chunk.
	followsBlock bool
	upTo         int64 // from this offset on, it reads the local log or may read nothing
	// diskGeneration is from before the segment was looked up, so that no chunk outlives its erasure on the disk.
	diskGeneration int64
}

// startLoad begins to bring p's chunk into memory, unless it is there or on its way, or the consumer has to read others
// first: then refused is true. It returns when to look again, or the error with which the chunk failed a moment ago.
func (r *Reader) startLoad(p Place, d demand) (wait <-chan struct{}, refused bool, err error) {
	key := p.key()
	if wait, err = r.chunkGets.status(key); wait != nil || err != nil {
		return wait, false, err
	}

	l := &load{key: key, size: int64(p.Table.Chunks[p.Chunk].Length), class: d.class, claim: d.claim,
		isAhead: d.isAhead, diskGeneration: d.diskGeneration}
	if p.Table.StoredEnds != nil {
		_, l.compressed = p.Table.StoredRange(p.Chunk)
		l.size += l.compressed
	}
	if l.claim != nil && !r.chunks.mayLoad(l) {
		return r.chunks.retryLater(), true, nil
	}

	wait, begun, err := r.chunkGets.begin(key)
	if begun {
		// It is queued here, so that the chunks of a consumer get their memory in order.
		l.onDisk = r.isOnDisk(p)
		l.blocks = r.knownBlocks(p)
		r.chunks.enqueue(l)
		r.running.Go(func() { r.chunkGets.end(key, r.runLoad(p, l, d.isSeek || d.followsBlock)) })
	}
	return wait, false, err
}

// runLoad waits for the memory of l, and fills it.
func (r *Reader) runLoad(p Place, l *load, isSeek bool) error {
	if !r.chunks.await(r.ctx, l) {
		if r.ctx.Err() != nil {
			return errStopping
		}
		return nil
	}

	// Their memory is l's only when the disk cache has taken them over.
	for _, e := range l.displaced {
		r.cfg.Disk.Keep(e.diskGeneration, e.key, e.data)
	}
	l.displaced = nil

	ranges := 1
	if isSeek && l.others < busyLoads {
		ranges = seekRanges
	}
	data, err := r.fetch(p, l, ranges, l.class != classSearch && !isSeek)
	r.chunks.complete(l, data)
	return err
}

// fetch returns the checked bytes of a chunk, from the disk cache or by so many GETs. replayed says that it is for
// a consumer that reads in order.
func (r *Reader) fetch(p Place, l *load, ranges int, replayed bool) ([]byte, error) {
	if data := r.fromDisk(p); data != nil {
		r.metrics.diskHits.Inc()
		return data, nil
	}

	data, err := r.download(p, l, ranges)
	if err != nil {
		return nil, r.failed(p.Row(), err)
	}

	if replayed {
		r.cfg.Disk.OfferReplayed(p.key(), data)
	} else {
		r.cfg.Disk.Offer(p.key(), data)
	}
	return data, nil
}

// download returns the checked bytes of a chunk or a block, from the bucket.
func (r *Reader) download(p Place, l *load, ranges int) ([]byte, error) {
	if l.known != nil {
		return r.downloadAround(p, l.blocks, l.known, ranges)
	}

	offset, length := p.Table.StoredRange(p.Chunk)
	stored := make([]byte, length)
	err := r.readStored(r.ctx, p.Row(), offset, stored, ranges)
	if err != nil {
		return nil, err
	}
	return r.decode(p, stored)
}

// readStored fills stored from the .log object of row.
func (r *Reader) readStored(ctx context.Context, row *metadata.RemoteSegment, offset int64, stored []byte,
	ranges int) error {
	err := r.store.read(ctx, segment.LogKey(row), offset, stored, ranges)
	if err != nil {
		return err
	}
	r.metrics.fetched.Add(float64(len(stored)))
	return nil
}

// decode returns the checked batches in the downloaded bytes of a chunk or a block.
func (r *Reader) decode(p Place, stored []byte) ([]byte, error) {
	r.metrics.fetchedUncompressed.Add(float64(p.chunk().Length))
	r.host.CountDownload(p.Row().TopicPartition, int(p.chunk().Length))
	data, err := segment.DecodeChunk(p.Table, p.Row(), p.Chunk, stored)
	if err != nil {
		r.metrics.corrupt.Inc()
	}
	return data, err
}

// failed logs and counts a failed read of a segment, and returns the error for the client: it may
// try again, and can read other segments. If the object is gone, the manifest is asked again with
// the next read, for another leader may have deleted the segment.
func (r *Reader) failed(row *metadata.RemoteSegment, err error) error {
	if r.ctx.Err() != nil {
		return errStopping
	}

	// Another partition's leader may have replaced objects that a fork shares.
	if row.Shares != nil {
		r.catalog.Forget(row.TopicPartition)
	}

	r.metrics.errors.Inc()
	r.host.CountFailedRead(row.TopicPartition)
	if segment.SaysDamaged(err) {
		r.catalog.Suspects.Add(row.ID, err)
	}
	log := r.log.With("topic", r.host.TopicName(row.TopicPartition), "partition", row.TopicPartition.Partition,
		"first_offset", row.BaseOffset, "end_offset", row.EndOffset, "error", err)

	if !errors.Is(err, objstore.ErrNotFound) {
		log.Warn("segment in the bucket not read, will be tried again when asked for")
	} else {
		r.catalog.Forget(row.TopicPartition)
		if r.missing.ShouldLog(row.ID, time.Now()) {
			log.Error("the bucket has lost an object", "hint", r.remedyForLost(row, err))
		}
	}
	return kafkaerr.New(kerr.KafkaStorageError, "offsets [%d, %d): %w", row.BaseOffset, row.EndOffset, err)
}

// remedyForLost returns the hint for the object of row that err has not found.
func (r *Reader) remedyForLost(row *metadata.RemoteSegment, err error) string {
	if object, ok := errors.AsType[*objstore.ObjectError](err); ok && object.Key == segment.IdxKey(row) {
		return "consumers wait while the leader rebuilds this index from the records. It logs an error if these are " +
			"lost, too; let no lifecycle rule expire objects"
	}
	return "consumers wait for it. The leader uploads it again if a replica has its records; else bring it back, or " +
		"give them up with `varve tier accept-loss " + r.host.TopicName(row.TopicPartition) + "`; let no lifecycle " +
		"rule expire objects"
}

// tableOfBytes makes the chunk table of a segment without its index. That takes as long as the
// bucket sends something. lost is why the index could not be read.
func (r *Reader) tableOfBytes(row *metadata.RemoteSegment, lost error) (*segment.Bundle, error) {
	s, err := segment.SummarizeBytes(r.ctx, r.store, row)
	if err != nil {
		return nil, err
	}

	r.log.Error("the bucket has lost the index of a live segment", "topic", r.host.TopicName(row.TopicPartition),
		"partition", row.TopicPartition.Partition, "key", segment.IdxKey(row),
		"hint", "its records are read without, and the leader makes it anew; let no lifecycle rule expire objects")
	r.catalog.Suspects.Add(row.ID, lost)
	return &segment.Bundle{Chunks: s.Chunks, StoredEnds: s.StoredEnds}, nil
}
