package ingest

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/registry/validation"
)

const (
	// zstdVersion is the first version of Produce that allows zstd (KIP-110).
	zstdVersion = 7
	// maxRecordErrors bounds the errors of single records that are listed for one batch.
	maxRecordErrors = 100
	// maxListedErrors bounds those of one request.
	maxListedErrors = 1000
	// shownRecordErrors is how many of them the summary quotes, as in Kafka.
	shownRecordErrors = 3
)

// RecordError says which record of a batch was refused and why.
type RecordError struct {
	Index   int32
	Message string
}

// recordsError is a refusal of single records. Its text is what the client reads.
type recordsError struct {
	code    *kerr.Error
	records []RecordError
	total   int               // more than len(records) if there are many
	partial bool              // not all records were checked
	reason  validation.Reason // of the first record that failed schema validation
}

// Error returns Kafka's summary.
func (e *recordsError) Error() string {
	if e.code == kerr.InvalidTimestamp {
		return "One or more records have been rejected due to invalid timestamp"
	}

	text := ""
	for i, r := range e.records[:min(len(e.records), shownRecordErrors)] {
		if i > 0 {
			text += ", "
		}
		text += fmt.Sprintf("RecordError(batchIndex=%d, message='%s')", r.Index, r.Message)
	}
	total := strconv.Itoa(e.total)
	if e.partial {
		total = "at least " + total
	}
	return fmt.Sprintf("One or more records have been rejected due to %s record errors in total, and only showing the "+
		"first three errors at most: [%s]", total, text)
}

func (e *recordsError) Unwrap() error { return e.code }

// add counts one refused record. A timestamp out of range decides the code of the whole.
func (e *recordsError) add(code *kerr.Error, index int32, format string, args ...any) {
	e.total++
	if e.code == nil || code == kerr.InvalidTimestamp {
		e.code = code
	}
	if len(e.records) < maxRecordErrors {
		e.records = append(e.records, RecordError{index, fmt.Sprintf(format, args...)})
	}
}

// onlyBatch returns the one batch that the records for a partition must hold, in the format that
// this version of Produce allows (ProduceRequest.validateRecords).
func onlyBatch(records []byte, version int16) (record.Batch, error) {
	b, rest, err := cutBatch(records)
	switch {
	case err != nil:
		return nil, err
	case b == nil:
		return nil, kafkaerr.New(kerr.InvalidRecord, "%d bytes hold no whole batch", len(records))
	case b.Magic() != record.Magic2:
		return nil, kafkaerr.New(kerr.InvalidRecord, "magic %d", b.Magic())
	case len(b) < record.HeaderSize:
		return nil, kafkaerr.New(kerr.CorruptMessage, "a batch of %d bytes", len(b))
	case b.Codec() == record.Zstd && version < zstdVersion:
		return nil, kerr.UnsupportedCompressionType
	}

	// Since version 3 of Produce, Kafka takes one batch for each partition.
	next, _, err := cutBatch(rest)
	if err != nil {
		return nil, err
	}
	if next != nil {
		return nil, kafkaerr.New(kerr.InvalidRecord, "more than one batch for a partition")
	}
	return b, nil
}

// cutBatch returns the first batch of b and what follows it, as Kafka's ByteBufferLogInputStream
// does. Bytes that are not yet a whole batch are none, and no error. CORRUPT_MESSAGE for a length
// or a magic that no format has.
func cutBatch(b []byte) (first record.Batch, rest []byte, err error) {
	const leastLength = 14 // of the oldest format
	const magicAt = 16     // in all of them

	if len(b) < record.LogOverhead {
		return nil, nil, nil
	}

	size := record.Batch(b).Size()
	if size < record.LogOverhead+leastLength {
		return nil, nil, kafkaerr.New(kerr.CorruptMessage, "a batch of %d bytes", size)
	}

	if len(b) <= magicAt {
		return nil, nil, nil
	}
	if magic := int8(b[magicAt]); magic < 0 || magic > record.Magic2 {
		return nil, nil, kafkaerr.New(kerr.CorruptMessage, "magic %d", magic)
	}

	if size > int64(len(b)) {
		return nil, nil, nil
	}
	return record.Batch(b[:size:size]), b[size:], nil
}

// A check validates one batch for one topic, in the order of Kafka's UnifiedLog.append and
// LogValidator.
type check struct {
	name string // of the partition, for messages
	cfg  *config.Topic
	now  time.Time

	schemas *validation.Checker // nil: the topic has no schema validation
	memory  *memory.Pool        // may be nil
}

// A validBatch is what is to be appended.
type validBatch struct {
	record.Batch
	minTimestamp int64 // of its records, in ms; negative: not known
}

// A recordScan is what a walk over the records of a batch has found.
type recordScan struct {
	minTime, maxTime int64 // ms
	ordered          bool  // the offsets are 0, 1, 2, …
}

// batch validates b and returns what is to be appended: b, changed in place, or a rebuilt batch.
// It waits for the memory to decompress b.
func (c check) batch(ctx context.Context, b record.Batch) (validBatch, error) {
	if err := c.checkHeader(b); err != nil {
		return validBatch{}, err
	}
	scan, err := c.checkRecords(ctx, b)
	if err != nil {
		return validBatch{}, err
	}

	// These flags change what the timestamps mean, so a rebuilt batch may have others.
	if b.LogAppendTime() || b.DeleteHorizon() {
		scan.minTime = -1
	}

	// A batch is rebuilt only if the topic wants another compression, or its offsets have gaps.
	codec := targetCodec(c.cfg.CompressionType, b.Codec())
	if codec != b.Codec() || !scan.ordered {
		b, err = c.rewrite(ctx, b, codec)
		if err != nil {
			return validBatch{}, err
		}

		// The client's batch was small enough, but another compression may make it larger.
		if len(b) > int(c.cfg.MaxMessageBytes) {
			return validBatch{}, kafkaerr.New(kerr.MessageTooLarge, "%d bytes after compression", len(b))
		}
	}

	// With LogAppendTime, consumers take the header's time for that of each record.
	if c.cfg.MessageTimestampAppend {
		b.SetMaxTimestamp(c.now.UnixMilli(), true)
	} else {
		b.SetMaxTimestamp(scan.maxTime, false)
	}

	// A batch is never split over two segments.
	if int64(len(b)) > c.cfg.SegmentBytes {
		return validBatch{}, kafkaerr.New(kerr.RecordListTooLarge, "%d bytes, segment.bytes is %d", len(b),
			c.cfg.SegmentBytes)
	}
	return validBatch{Batch: b, minTimestamp: scan.minTime}, nil
}

// checkHeader checks what the header alone tells, and the CRC.
func (c check) checkHeader(b record.Batch) error {
	switch {
	case b.BaseOffset() != 0:
		return kafkaerr.New(kerr.InvalidRecord, "base offset %d", b.BaseOffset())
	case len(b) > int(c.cfg.MaxMessageBytes):
		return kafkaerr.New(kerr.MessageTooLarge, "%d bytes, max.message.bytes is %d", len(b), c.cfg.MaxMessageBytes)
	case !b.CheckCRC():
		return kafkaerr.New(kerr.CorruptMessage, "CRC")
	case b.Count() <= 0 || b.LastOffsetDelta() != b.Count()-1:
		return kafkaerr.New(kerr.InvalidRecord, "%d records, last offset delta %d", b.Count(), b.LastOffsetDelta())
	case b.Control():
		return kafkaerr.New(kerr.InvalidRecord, "a client may not write control batches")
	case b.ProducerID() >= 0 && b.BaseSequence() < 0:
		return kafkaerr.New(kerr.InvalidRecord, "producer %d without a sequence", b.ProducerID())
	case b.LogAppendTime() && c.cfg.MessageTimestampAppend:
		return kafkaerr.New(kerr.InvalidTimestamp, "the client's batch is marked LogAppendTime")
	}
	return nil
}

// checkRecords walks over all records.
func (c check) checkRecords(ctx context.Context, b record.Batch) (scan recordScan, err error) {
	bytes := b.DecoderBytes()
	if c.schemas != nil {
		bytes += c.schemas.MemoryBytes()
	}
	if c.memory.Acquire(ctx, bytes) != nil {
		return recordScan{}, kerr.RequestTimedOut
	}
	defer c.memory.Release(bytes)

	now := c.now.UnixMilli()
	earliest := now - c.cfg.TimestampBeforeMaxMs
	latest := now + c.cfg.TimestampAfterMaxMs
	if latest < now { // the sum was too large
		latest = math.MaxInt64
	}

	var refused recordsError
	scan = recordScan{minTime: math.MaxInt64, maxTime: -1, ordered: true}
	base := b.BaseTimestamp()
	index := int32(0)
	visit := func(r *record.Record) error {
		// A timestamp of -1 says that the record has none.
		ts := base + r.TimestampDelta
		switch {
		case c.cfg.CleanupCompact && r.Key == nil:
			refused.add(kerr.InvalidRecord, index,
				"Compacted topic cannot accept message without key in topic partition %s", c.name)
		case !c.cfg.MessageTimestampAppend && ts != -1 && (ts < earliest || ts > latest):
			refused.add(kerr.InvalidTimestamp, index,
				"Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
				ts, r.OffsetDelta, earliest, latest)
		case c.schemas != nil:
			if err := c.schemas.Check(r); err != nil {
				if err := refused.addSchemaError(index, err); err != nil {
					return err
				}
			}
		}

		scan.minTime = min(scan.minTime, ts)
		scan.maxTime = max(scan.maxTime, ts)
		scan.ordered = scan.ordered && r.OffsetDelta == index
		index++
		return nil
	}
	if c.schemas == nil {
		err = b.Skim(visit)
	} else {
		err = c.schemas.Walk(b, visit)
	}
	if err == nil && refused.total > 0 {
		err = &refused
	}
	return scan, err
}

// targetCodec returns the codec that compression.type asks for. "producer" leaves it as it is.
func targetCodec(compression string, source record.Codec) record.Codec {
	switch compression {
	case "uncompressed":
		return record.None
	case "gzip":
		return record.Gzip
	case "snappy":
		return record.Snappy
	case "lz4":
		return record.LZ4
	case "zstd":
		return record.Zstd
	}
	return source
}
