package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// fetchMaxWaitMillis is how long a broker may wait for the bucket before it responds without records.
const fetchMaxWaitMillis = 1000

// ErrNoRecords means that a response was empty. A later one may not be.
var ErrNoRecords = errors.New("the leader has sent no records. It may be waiting for the bucket")

// FetchOptions say what Fetch reads.
type FetchOptions struct {
	Offset    int64   // below the end of the partition
	MaxBytes  int32   // the first batch comes whole, even if it has more
	Committed bool    // leave out aborted records, and stop at the first open transaction
	Limits    *Limits // nil: a response is decoded however large it grows
}

// Fetched is what one response has of a partition.
type Fetched struct {
	Records []*kgo.Record // without the markers of transactions
	Next    int64         // the offset behind all that the response had
	Bytes   int64         // read, or decompressed if that is more
	HasGaps bool          // compaction or a loss has left offsets without their records

	LogBytes int64 // of the batches, as the log has them
}

// Below returns f without the records from end on.
func (f Fetched) Below(end int64) Fetched {
	f.Records = slices.DeleteFunc(f.Records, func(r *kgo.Record) bool { return r.Offset >= end })
	f.Next = min(f.Next, end)
	return f
}

// Fetch sends one request to the leader of a partition. Without an error, Next is above the offset.
func Fetch(ctx context.Context, leader kmsg.Requestor, p PartitionInfo, o FetchOptions) (Fetched, error) {
	raw, err := FetchBatches(ctx, leader, p, o)
	if err != nil {
		return Fetched{}, err
	}
	d := &decompressor{Decompressor: kgo.DefaultDecompressor()}
	if o.Limits != nil {
		d = &decompressor{Decompressor: o.Limits.Decompressor, isLimited: true}
		if raw.RecordBatches, err = limitBatches(raw.RecordBatches); err != nil {
			return Fetched{}, err
		}

		// The response is here already, so no memory is reserved while a broker is waited for.
		if err := o.Limits.Memory.Acquire(ctx, maxDecodedBytes); err != nil {
			return Fetched{}, err
		}
		defer o.Limits.Memory.Release(maxDecodedBytes)
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: o.Offset, Topic: p.Topic, Partition: p.Partition}
	if o.Committed {
		options.IsolationLevel = kgo.ReadCommitted()
	}

	// The batches before one that cannot be read still count. The next fetch meets the error.
	found, next := kgo.ProcessFetchPartition(options, raw, d, nil)
	if next <= o.Offset {
		return Fetched{}, cmp.Or(found.Err, ErrNoRecords)
	}
	logBytes := int64(len(raw.RecordBatches))
	return Fetched{Records: found.Records, Next: next, Bytes: max(logBytes, d.bytes),
		HasGaps: hasGaps(raw.RecordBatches, o.Offset), LogBytes: logBytes}, nil
}

// hasGaps reports whether batches lack records from offset next on.
func hasGaps(batches []byte, next int64) bool {
	for b, rest, err := record.Split(batches); err == nil; b, rest, err = record.Split(rest) {
		isFiller := b.Control() && b.ProducerID() < 0 // a broker may send it in place of empty batches
		if b.BaseOffset() > next || b.Compacted() || isFiller {
			return true
		}
		next = b.LastOffset() + 1
	}
	return false
}

// FetchBatches is Fetch without decoding. The response may have no batch.
func FetchBatches(ctx context.Context, leader kmsg.Requestor, p PartitionInfo,
	o FetchOptions) (*kmsg.FetchResponseTopicPartition, error) {
	resp, err := fetchRequest(p, o).RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode != 0 || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), ErrNoRecords)
	}
	raw := &resp.Topics[0].Partitions[0]
	return raw, kerr.ErrorForCode(raw.ErrorCode)
}

func fetchRequest(p PartitionInfo, o FetchOptions) *kmsg.FetchRequest {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition = p.Partition
	wanted.FetchOffset = o.Offset
	wanted.PartitionMaxBytes = o.MaxBytes

	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = fetchMaxWaitMillis
	req.MinBytes = 1
	req.MaxBytes = o.MaxBytes
	req.SessionEpoch = -1 // no fetch session
	req.IsolationLevel = isolationLevel(o.Committed)
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: p.TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	return req
}
