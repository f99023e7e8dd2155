package fetch

import (
	"cmp"
	"math"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
)

// omitEmpty cuts the records of r, which were read for offset from, down to the whole batches that have records. If
// there is none, a marker takes their place: the consumer must get past them, be it at the end of the log.
//
// A cut batch goes, too. Before one, kafka-go never gets past a batch that has lost its last record.
func (r *PartitionResult) omitEmpty(from int64, deliversMarkers bool) {
	var kept [][2]int
	var last [record.HeaderSize]byte
	byProducer := map[int64][]offsetRange{}
	at := 0
	err := r.Headers(func(h record.Batch) bool {
		start := at
		at += int(h.Size())
		copy(last[:], h)
		if h.Count() == 0 {
			return true
		}

		if n := len(kept); n > 0 && kept[n-1][1] == start {
			kept[n-1][1] = at
		} else {
			kept = append(kept, [2]int{start, at})
		}
		if len(r.Aborted) > 0 {
			byProducer[h.ProducerID()] = append(byProducer[h.ProducerID()],
				offsetRange{h.BaseOffset(), h.LastOffset()})
		}
		return true
	})
	if err != nil {
		r.fail(err)
		return
	}

	read := r.Records.Bytes
	r.Keep(kept)
	r.Aborted = abortedAmong(r.Aborted, byProducer)

	// What was left out may have filled the read. Then no wait brings the consumer's min.bytes.
	r.Records.More = r.Records.More || r.Records.Bytes < read
	if len(kept) == 0 {
		marker := markerPast(last[:], from, deliversMarkers)
		r.Records.Pieces = []commitlog.Piece{{Mem: marker, Len: len(marker)}}
		r.Records.Bytes = len(marker)
	}
}

// markerPast returns a control batch that moves a consumer from an offset past the batch with the header last. It has
// no producer, so it ends no transaction.
func markerPast(last record.Batch, from int64, deliversMarkers bool) record.Batch {
	marker := record.NewMarker(-1, -1, record.Marker{Commit: true}, last.MaxTimestamp())
	marker.SetLeaderEpoch(last.LeaderEpoch())

	// kafkajs goes by the offsets of records alone.
	if !deliversMarkers {
		marker.SetBaseOffset(last.LastOffset())
		return marker
	}

	// kafka-go skips a record below the offset that it has asked for, and continues behind the record's batch.
	marker.SetBaseOffset(from - 1)
	marker.SetLastOffsetDelta(int32(min(last.LastOffset()-marker.BaseOffset(), math.MaxInt32)))
	return marker
}

// An offsetRange has the first and the last offset of a batch.
type offsetRange struct{ first, last int64 }

// abortedAmong lets each transaction begin at its first batch among those that are sent, which are given by producer.
// It drops those that have none. kafkajs notices the beginning of only one transaction at each record, so one that
// began at a missing batch would have it deliver an aborted record of another.
func abortedAmong(aborted []commitlog.AbortedTxn, batches map[int64][]offsetRange) []commitlog.AbortedTxn {
	var among []commitlog.AbortedTxn
	for _, txn := range aborted {
		own := batches[txn.ProducerID]
		i, _ := slices.BinarySearchFunc(own, txn.FirstOffset,
			func(b offsetRange, offset int64) int { return cmp.Compare(b.last, offset) })
		if i < len(own) {
			txn.FirstOffset = max(txn.FirstOffset, own[i].first)
			among = append(among, txn)
		}
	}

	slices.SortFunc(among, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return among
}
