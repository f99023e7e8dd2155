package offsetsfeed

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/replica"
)

const (
	batchBytes = 256 << 10 // a batch ends once it has that much
	entryBytes = 64        // of an index entry, besides its key
)

// An index has a hash of the last value of each key in a log, and no deleted keys.
type index map[string]uint64

var seed = maphash.MakeSeed()

// A writer appends to one partition in one leader epoch, in which nobody else does.
type writer struct {
	partition *replica.Partition
	epoch     int32
	usedAt    time.Time

	complete   bool // the log has all of the snapshot with checksum
	checksum   int64
	index      index // nil: not in memory
	indexBytes int64
}

// use forgets what w knows if another leader may have written or truncated the log since.
func (w *writer) use(p *replica.Partition, now time.Time) {
	if epoch := p.LeaderEpoch(); w.partition != p || w.epoch != epoch {
		*w = writer{partition: p, epoch: epoch}
	}
	w.usedAt = now
}

func (w *writer) dropIndex() { w.index, w.indexBytes = nil, 0 }

// write appends the records of snap that the log lacks, and tombstones for the keys that snap lacks.
func (w *writer) write(ctx context.Context, snap metadata.ShardSnapshot, im *metadata.Image,
	now time.Time) (err error) {
	old := w.index
	w.complete = false
	w.dropIndex()
	if old == nil {
		if old, err = readIndex(ctx, w.partition.Log()); err != nil {
			return err
		}
	}

	out := batcher{partition: w.partition, now: now}
	next, bytes := make(index, len(old)), 0
	for key, value := range records(snap, im) {
		// The log would refuse it, and so hold up the other groups.
		if int64(len(key)+len(value)) > max(w.partition.Config().SegmentBytes-2*batchBytes, batchBytes) {
			continue
		}
		hash := maphash.Bytes(seed, value)
		if was, found := old[string(key)]; !found || was != hash {
			out.add(key, value)
		}
		delete(old, string(key))
		next[string(key)] = hash
		bytes += entryBytes + len(key)
	}
	// Keys begin with their type, so a group's tombstone follows those of its offsets, as in Kafka.
	for _, key := range slices.Sorted(maps.Keys(old)) {
		out.add([]byte(key), nil)
	}
	if out.flush(); out.err != nil {
		return out.err
	}
	w.complete, w.checksum, w.index, w.indexBytes = true, snap.Checksum, next, int64(bytes)
	return nil
}

// readIndex reads a leader's log to its end: what is not committed yet will be, or the epoch ends.
func readIndex(ctx context.Context, log *commitlog.Log) (index, error) {
	found := index{}
	var data []byte
	for offset, end := log.LocalStart(), log.End(); offset < end && ctx.Err() == nil; {
		slice, err := log.Read(offset, end, 4*batchBytes, true)
		if err != nil || slice.Bytes == 0 {
			return found, err
		}
		data, err = slice.AppendTo(data[:0])
		slice.Release()
		for rest := record.Whole(data); len(rest) > 0 && err == nil; {
			var b record.Batch
			if b, rest, err = record.Split(rest); err == nil {
				offset, err = b.LastOffset()+1, found.apply(b)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return found, ctx.Err()
}

func (x index) apply(b record.Batch) error {
	if b.Control() {
		return nil
	}
	return b.Walk(0, func(r *record.Record) error {
		if r.Value == nil {
			delete(x, string(r.Key))
		} else {
			x[string(r.Key)] = maphash.Bytes(seed, r.Value)
		}
		return nil
	})
}

// A batcher appends records in batches. After an error it appends no more.
type batcher struct {
	partition *replica.Partition
	now       time.Time
	batch     *record.Builder
	bytes     int
	err       error
}

func (b *batcher) add(key, value []byte) {
	const recordOverhead = 16
	if b.batch == nil {
		b.batch = record.NewBuilder()
	}
	b.batch.Add(b.now.UnixMilli(), key, value)
	if b.bytes += recordOverhead + len(key) + len(value); b.bytes >= batchBytes {
		b.flush()
	}
}

func (b *batcher) flush() {
	if b.batch != nil && b.err == nil {
		_, b.err = b.partition.Append(b.batch.Build(), -1, b.now)
	}
	b.batch, b.bytes = nil, 0
}
