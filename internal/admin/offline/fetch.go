package offline

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// maxResponseBytes bounds the records of a response, apart from one batch.
const maxResponseBytes = 16 << 20

// fetch responds as soon as a partition has records or an error, or when the request's time is over.
func (s *Source) fetch(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	ctx, cancel := context.WithTimeout(s.ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	defer cancel()
	for {
		f := fetching{Source: s, committed: req.IsolationLevel == readCommitted,
			left: min(int(req.MaxBytes), maxResponseBytes)}
		resp := kmsg.NewPtrFetchResponse()
		for _, t := range req.Topics {
			fetched := kmsg.FetchResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				fetched.Partitions = append(fetched.Partitions, f.fetchPartition(t.Topic, p))
			}
			resp.Topics = append(resp.Topics, fetched)
		}
		if f.isReady || !awaitAny(ctx, f.loading) {
			return resp
		}
	}
}

// awaitAny reports whether one of the channels was closed before ctx has ended.
func awaitAny(ctx context.Context, channels []<-chan struct{}) bool {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	for _, c := range channels {
		go func() {
			select {
			case <-c:
				stop()
			case <-waiting.Done():
			}
		}()
	}
	<-waiting.Done()
	return ctx.Err() == nil
}

// A fetching is one pass over the partitions of a request.
type fetching struct {
	*Source
	committed bool
	left      int // bytes

	isReady bool
	loading []<-chan struct{} // of the partitions that wait for the bucket
}

func (f *fetching) fetchPartition(topic string, p kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	out := kmsg.NewFetchResponseTopicPartition()
	out.Partition = p.Partition
	tp, l := f.partition(topic, p.Partition)
	if l != nil {
		out.LogStartOffset, out.LastStableOffset, out.HighWatermark = l.start, l.stable, l.end
	}

	switch {
	case l == nil || f.committed && !f.cfg.Committed:
		out.ErrorCode = kerr.InvalidRequest.Code
	case p.FetchOffset < l.start || p.FetchOffset > l.end:
		out.ErrorCode = kerr.OffsetOutOfRange.Code
	case p.FetchOffset < l.limit(f.committed) && f.left > 0:
		wanted := span{p.FetchOffset, l.limit(f.committed)}
		err := f.read(tp, wanted.from, func(current *state) error {
			return f.fill(&out, current, tp, wanted, min(int(p.PartitionMaxBytes), f.left))
		})
		if err != nil {
			out.ErrorCode = codeOfFailure
		}
	}

	f.left -= len(out.RecordBatches)
	f.isReady = f.isReady || len(out.RecordBatches) > 0 || out.ErrorCode != 0
	return out
}

// fill gives out the first batches of the wanted offsets, unless they have yet to be loaded.
func (f *fetching) fill(out *kmsg.FetchResponseTopicPartition, current *state, tp metadata.TopicPartition,
	wanted span, maxBytes int) error {
	l, err := current.logAt(tp, wanted.from)
	if err != nil {
		return err
	}
	if first := f.logs[tp]; l.compactedTo > max(first.compactedTo, first.limit(f.committed)) {
		return errCompacted
	}
	upTo, err := l.readable(wanted.from, wanted.to, f.committed)
	if err != nil {
		return err
	}

	// What is neither in a segment nor a hole was given up.
	from := max(wanted.from, l.tiered.from)
	var slice commitlog.Slice
	var loading <-chan struct{}
	if from < min(upTo, l.tiered.to) {
		slice, loading, err = current.reader.Read(tp, from, upTo, maxBytes, true)
		defer slice.Release()
	}
	var aborted []commitlog.AbortedTxn
	if f.committed && slice.Bytes > 0 {
		aborted, loading, err = current.reader.Aborted(tp, from, slice.End, from)
		aborted = append(aborted, l.aborted...)
	}

	switch {
	case err != nil:
		return current.explain(f.ctx, tp, from, err)
	case loading != nil:
		f.loading = append(f.loading, loading)
		return nil
	case slice.Bytes == 0:
		out.RecordBatches = emptyBatch(wanted.from, upTo)
		return nil
	}
	for _, t := range aborted {
		out.AbortedTransactions = append(out.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	out.RecordBatches, err = slice.AppendTo(nil)
	return err
}

// emptyBatch moves a client over offsets without records, towards to.
func emptyBatch(from, to int64) []byte {
	const lengthEnd, crcStart, crcEnd = 12, 17, 21
	batch := kmsg.RecordBatch{FirstOffset: from, Length: record.HeaderSize - lengthEnd, PartitionLeaderEpoch: -1,
		Magic: 2, LastOffsetDelta: int32(min(to-from-1, math.MaxInt32)), FirstTimestamp: -1, MaxTimestamp: -1,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	b := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(b[crcStart:], crc32.Checksum(b[crcEnd:], objstore.Castagnoli))
	return b
}
