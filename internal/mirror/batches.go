package mirror

import (
	"bytes"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/client/kafkasource"
)

// maxFiller is how many offsets one empty batch spans. An index has 31 bits for those of a segment.
const maxFiller = 1 << 30

// maxGap bounds what a broken offset, which no CRC covers, can make a leader fill.
const maxGap = 1 << 42

// appendFillers appends empty batches for the offsets [from, to). Followers and tails would take a bare gap for
// compaction in this cluster, and begin again.
func appendFillers(out []byte, from, to int64, epoch int32) []byte {
	for ; from < to; from += maxFiller {
		b := kmsg.RecordBatch{FirstOffset: from, Length: record.HeaderSize - record.LogOverhead, Magic: record.Magic2,
			PartitionLeaderEpoch: epoch, LastOffsetDelta: int32(min(to-from, maxFiller) - 1), FirstTimestamp: -1,
			MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
		out = b.AppendTo(out)
		record.Batch(out[len(out)-record.HeaderSize:]).MarkErased()
	}
	return out
}

func eachBatch(whole []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for b, rest, err := record.Split(whole); err == nil && yield(b); {
			b, rest, err = record.Split(rest)
		}
	}
}

func checkBatch(b record.Batch) error {
	if !b.CheckCRC() || b.LastOffsetDelta() < 0 {
		return fmt.Errorf("the batch at offset %d is damaged at the source: elect another leader there, or delete "+
			"the records up to it", b.BaseOffset())
	}
	return nil
}

// A run is batches of the source, as this cluster stores them.
type run struct {
	batches   []byte
	end       kafkasource.Position
	timestamp int64 // ms, of the last one
	compacted bool
	// thinnedEnd is the end of the last gap or batch from which compaction has removed records.
	thinnedEnd int64
}

// restamp makes a run that begins at an offset, in place unless it has gaps. It ends before a damaged batch, and fails
// if that is the first.
func restamp(whole []byte, from int64, epoch int32) (r run, _ error) {
	r.end.End, r.batches = from, whole[:0]
	for b := range eachBatch(whole) {
		gap, err := b.BaseOffset()-r.end.End, checkBatch(b)
		if err == nil && (gap < 0 || gap > maxGap) {
			err = fmt.Errorf("the source sends offset %d after %d", b.BaseOffset(), r.end.End-1)
		}
		if err != nil && len(r.batches) == 0 {
			return r, err
		} else if err != nil {
			break
		}
		if gap > 0 || b.Compacted() {
			if !r.compacted {
				r.batches, r.compacted = append(make([]byte, 0, len(whole)), r.batches...), true
			}
			r.batches = appendFillers(r.batches, r.end.End, b.BaseOffset(), epoch)
			r.thinnedEnd = b.BaseOffset()
			if b.Compacted() {
				r.thinnedEnd = b.LastOffset() + 1
				b.MarkErased()
			}
		}
		r.end, r.timestamp = positionAfter(b), b.MaxTimestamp()
		b.SetLeaderEpoch(epoch)
		r.batches = append(r.batches, b...)
	}
	return r, nil
}

func positionAfter(b record.Batch) kafkasource.Position {
	return kafkasource.Position{End: b.LastOffset() + 1, Epoch: b.LeaderEpoch()}
}

// differ reports whether two batches have other records at some offset. Either side may have compacted or erased.
func differ(source, local record.Batch) bool {
	isWhole := func(b record.Batch) bool { return b.Count() > b.LastOffsetDelta() && !b.DeleteHorizon() }
	switch {
	case local.BaseOffset() > source.LastOffset(), source.Count() == 0, local.Count() == 0:
		return false
	case local.BaseOffset() != source.BaseOffset(), local.LastOffset() != source.LastOffset():
		return true
	}
	return isWhole(source) && isWhole(local) && source.CRC() != local.CRC() && !lostTransactionalBit(source, local)
}

// lostTransactionalBit reports whether source is local without that attribute. Redpanda's compaction clears it in the
// batches of committed transactions.
func lostTransactionalBit(source, local record.Batch) bool {
	return local.Transactional() && !source.Transactional() && source.ProducerID() == local.ProducerID() &&
		source.BaseTimestamp() == local.BaseTimestamp() && bytes.Equal(source.Records(), local.Records())
}
