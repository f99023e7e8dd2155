package segment

import (
	"io"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// A Source is what a new segment is built from.
type Source struct {
	// Bundle has what the batches do not tell, and what differs between operations: the topic, the
	// aborted transactions, the producers and the leader epochs. Its Segment has the partition, the
	// offsets and LogBytes. It may have the offset index and the time index.
	Bundle
	Log io.ReaderAt // the batches
	// indexInterval is index.interval.bytes, by which build makes the two indexes if reindex is true.
	Reindex       bool
	IndexInterval int64
	// Skew is that of skipindex.Builder, for BuildIndexed. It may be nil.
	Skew func(record.Batch) (ms int64, known bool)
}

// SealedSource returns a sealed local segment of tp as a source, with the indexes that it has.
func SealedSource(topic string, tp metadata.TopicPartition, s *commitlog.Sealed) Source {
	row := metadata.RemoteSegment{TopicPartition: tp, BaseOffset: s.BaseOffset, EndOffset: s.EndOffset,
		LogBytes: s.Bytes}
	bundle := Bundle{Topic: topic, Segment: row, Index: s.Index, TimeIndex: s.TimeIndex, TxnIndex: s.TxnIndex,
		Producers: s.ProducerSnapshot, LeaderEpochs: s.Epochs}
	return Source{Bundle: bundle, Log: s.Log, Skew: s.TimestampSkew}
}

// A Built is a segment that is ready to be staged. Until then its owner may change what the Bundle
// says of transactions and producers.
type Built struct {
	Bundle
	// Its batches are in log, or in the object of original, which the store copies. If both are nil,
	// the bucket has them already.
	Log      io.ReaderAt
	Original *metadata.RemoteSegment
	Sum      Summary // of log
	// Concurrency is how many parts of Log may be sent at a time; 0: one.
	Concurrency int
	// Parent is the segment that this one is a copy or a part of, in a topic whose settings are not known. It gets a
	// key filter if that one has one.
	Parent *metadata.RemoteSegment

	source    io.ReaderAt     // Log, before its owner has limited the rate
	skipIndex *builtSkipIndex // of BuildIndexed; it has no key filter
}

// Build reads and checks every batch of src, and computes the checksums, the chunk table and the
// indexes. The segment gets a new id unless it has one. src.log must stay readable until the segment
// is staged. Damage is ErrDamaged or ErrDisplaced.
func Build(src Source) (*Built, error) { return build(src, nil) }

// build is Build, and calls visit with each sound batch unless that is nil.
func build(src Source, visit func(record.Batch)) (*Built, error) {
	b := &Built{Bundle: src.Bundle, Log: src.Log, source: src.Log}
	row := &b.Segment
	info := commitlog.SegmentInfo{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes}

	var err error
	if b.Sum, err = summarize(src.Log, info, src.LeaderEpochs, visit); err != nil {
		return nil, err
	}
	if src.Reindex {
		x, err := commitlog.MakeIndexes(src.Log, row.LogBytes, row.BaseOffset, nil, src.IndexInterval)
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
	ClearStorage(&b.Bundle) // src may describe the object that this one replaces
	row.LogCRC32C = b.Sum.CRC32C
	row.MaxTimestamp = b.Sum.MaxTimestamp
	row.HasTxnIndex = len(b.TxnIndex) > 0
	b.Chunks = b.Sum.Chunks
	b.Blocks = nil
	if len(b.Sum.blocks) > len(b.Chunks) {
		b.Blocks = b.Sum.blocks
	}
	return b, nil
}
