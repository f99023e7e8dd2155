package tiering

import (
	"io"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

// A source is what a new segment is built from.
type source struct {
	// Bundle has what the batches do not tell, and what differs between operations: the topic, the
	// aborted transactions, the producers and the leader epochs. Its Segment has the partition, the
	// offsets and LogBytes. It may have the offset index and the time index.
	Bundle
	log io.ReaderAt // the batches
	// indexInterval is index.interval.bytes, by which build makes the two indexes if reindex is true.
	reindex       bool
	indexInterval int64
}

// sealedSource returns a sealed local segment of tp as a source, with the indexes that it has.
func sealedSource(topic string, tp metadata.TopicPartition, s *commitlog.Sealed) source {
	row := metadata.RemoteSegment{TopicPartition: tp, BaseOffset: s.BaseOffset, EndOffset: s.EndOffset,
		LogBytes: s.Bytes}
	return source{log: s.Log, Bundle: Bundle{Topic: topic, Segment: row, Index: s.Index, TimeIndex: s.TimeIndex,
		TxnIndex: s.TxnIndex, Producers: s.ProducerSnapshot, LeaderEpochs: s.Epochs}}
}

// A built is a segment that is ready to be staged. Until then its owner may change what the Bundle
// says of transactions and producers.
type built struct {
	Bundle
	// Its batches are in log, or in the object of original, which the store copies. If both are nil,
	// the bucket has them already.
	log      io.ReaderAt
	original *metadata.RemoteSegment
	sum      Summary // of log
}

// build reads and checks every batch of src, and computes the checksums, the chunk table and the
// indexes. The segment gets a new id unless it has one. src.log must stay readable until the segment
// is staged. Damage is errDamaged or errDisplaced.
func build(src source) (*built, error) {
	b := &built{Bundle: src.Bundle, log: src.log}
	row := &b.Segment
	info := commitlog.SegmentInfo{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes}

	var err error
	if b.sum, err = Summarize(src.log, info, src.LeaderEpochs); err != nil {
		return nil, err
	}
	if src.reindex {
		x, err := commitlog.MakeIndexes(src.log, row.LogBytes, row.BaseOffset, nil, src.indexInterval)
		if err != nil {
			return nil, err
		}
		b.Index, b.TimeIndex = x.Index, x.TimeIndex
	}

	if row.ID == uuid.Nil {
		row.ID = uuid.New()
	}
	row.State = metadata.SegmentLive
	row.Shares = nil
	row.LogCRC32C = b.sum.CRC32C
	row.MaxTimestamp = b.sum.MaxTimestamp
	row.HasTxnIndex = len(b.TxnIndex) > 0
	b.Chunks = b.sum.Chunks
	return b, nil
}
