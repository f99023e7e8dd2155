package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/config"
	"varve/internal/registry/serde"
	"varve/internal/share/sharestate"
)

const (
	// batchBytes bounds a read and a batch of dead letters, unless one batch or record is larger.
	batchBytes = 256 << 10
	// batchCopies is how often a batch is in memory: in its builder, built, and in its request.
	batchCopies = 3
	// recordOverhead and headerOverhead bound the bytes that encoding adds.
	recordOverhead, headerOverhead = 32, 4
	// maxDecompressed is the most that a produced batch decompresses to.
	maxDecompressed = 1 << 30
	// batchTimeout bounds the reading and writing of one batch, for which an erasure may be waiting.
	batchTimeout = time.Minute
)

// errFull ends the filling of a batch.
var errFull = errors.New("the batch is full")

// An attempt is one call of Write.
type attempt struct {
	*Writer
	origin   Origin
	to       destination
	read     Read
	withCopy bool

	pending  []sharestate.Range // in no batch yet
	batch    batch
	done     []sharestate.Range
	heldBack error // why the first record was left out
}

// A batch is the dead letters of one request.
type batch struct {
	builder  *record.Builder
	ranges   []sharestate.Range
	bytes    int // at most, before compression
	uncopied int
}

// writeBatch takes at least one offset out of a.pending, or fails. Nothing that it reads outlives it.
func (a *attempt) writeBatch(ctx context.Context) error {
	pool := a.cfg.Memory.DeadLetters
	const reserved = (1 + batchCopies) * batchBytes
	if err := pool.Acquire(ctx, reserved); err != nil {
		return err
	}
	defer pool.Release(reserved)
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()

	a.batch = batch{builder: record.NewBuilder(), bytes: record.HeaderSize}
	if a.withCopy {
		defer a.beginCopy(a.origin.TopicID)()
		if err := a.cfg.NoteCopies(ctx, a.origin.TopicID, a.to.TopicID); err != nil {
			return &writeError{unavailable, err.Error(), "the broker retries; if this lasts, check Postgres"}
		}
	}
	a.fill(ctx)
	if len(a.batch.ranges) == 0 {
		return ctx.Err()
	}
	excess := int64(batchCopies * max(0, a.batch.bytes-batchBytes))
	pool.Charge(excess)
	defer pool.Release(excess)
	return a.produce(ctx)
}

// produce writes a.batch. One that is too large has a single record, and holds back no other.
func (a *attempt) produce(ctx context.Context) error {
	built := a.batch.builder.Build()
	if len(built) > a.to.maxBytes { // its source may have fitted only because it was compressed
		a.batch.builder.Codec = record.Zstd
		built = a.batch.builder.Build()
	}
	var err error = kerr.MessageTooLarge
	if len(built) <= a.to.maxBytes {
		err = a.cfg.Producer.Produce(ctx, a.to.TopicPartition, built)
	}

	switch {
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		a.heldBack = cmp.Or(a.heldBack, a.to.explainSize(a.batch.ranges[0].First, a.batch.bytes))
	case err != nil:
		return a.to.explain(err)
	default:
		a.written.Add(float64(count(a.batch.ranges)))
		a.uncopied.Add(float64(a.batch.uncopied))
		for _, r := range a.batch.ranges {
			a.done = appendRange(a.done, r)
		}
	}
	return nil
}

// fill fills a.batch. It leaves out a range that it cannot copy.
func (a *attempt) fill(ctx context.Context) {
	// Half of the time is left for writing.
	ctx, cancel := context.WithTimeout(ctx, batchTimeout/2)
	defer cancel()
	var err error
	for err == nil && len(a.pending) > 0 {
		// Also without a copy, only the source tells which exhausted offsets are records.
		r := a.pending[0]
		if a.withCopy || r.Cause == sharestate.DeliveryLimit {
			if err = a.readNext(ctx); err == nil || a.withCopy || errors.Is(err, errFull) {
				continue
			}
		}
		err = a.addBelow(r.Last + 1)
	}

	// If the batch has records, the next one meets the error again, with all of its time.
	if err != nil && len(a.batch.ranges) == 0 {
		a.heldBack = cmp.Or[error](a.heldBack, &writeError{unreadable,
			fmt.Sprintf("offset %d cannot be read for its dead letter (%v)", a.pending[0].First, err),
			"the broker retries; if the record is lost, set the group's " + config.DeadLetterCopyRecord + "=false"})
		a.pending = a.pending[1:]
	}
}

// readNext reads at the first pending offset, and takes at least that one, or fails.
func (a *attempt) readNext(ctx context.Context) error {
	offset := a.pending[0].First
	data, err := a.read(ctx, offset, batchBytes)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return a.addBelow(offset + 1)
	}
	if err == nil && len(data) == 0 {
		return a.passGap(offset + 1)
	}
	excess := int64(max(0, len(data)-batchBytes))
	a.cfg.Memory.DeadLetters.Charge(excess)
	defer a.cfg.Memory.DeadLetters.Release(excess)

	for data = record.Whole(data); err == nil && len(data) > 0 && len(a.pending) > 0; {
		var source record.Batch
		if source, data, err = record.Split(data); err == nil && source.LastOffset() >= a.pending[0].First {
			err = a.addFrom(ctx, source)
		}
	}
	if err == nil && len(a.pending) > 0 && a.pending[0].First == offset {
		return errors.New("the log returned no batch")
	}
	return err
}

// addFrom adds the pending offsets up to the end of source.
func (a *attempt) addFrom(ctx context.Context, source record.Batch) error {
	if !source.CheckCRC() {
		return kerr.CorruptMessage
	}
	visit := func(r *record.Record) error {
		offset := r.Offset(source)
		if err := a.passGap(offset); err != nil || len(a.pending) == 0 || a.pending[0].First != offset {
			return err
		}
		if !a.withCopy {
			return a.add(nil, nil)
		}
		return a.add(r.Key, r.Value, schemaHeaders(r)...)
	}
	if source.Count() > 0 && !source.Control() {
		if err := a.walk(ctx, source, visit); err != nil {
			return err
		}
	}
	return a.passGap(source.LastOffset() + 1)
}

// schemaHeaders returns the headers of r without which its key and value cannot be decoded.
func schemaHeaders(r *record.Record) (headers []record.Header) {
	for _, name := range []string{serde.Key.Header(), serde.Value.Header()} {
		if id := r.LastHeader(name); id != nil {
			headers = append(headers, record.Header{Key: name, Value: id})
		}
	}
	return headers
}

// passGap takes the pending offsets below end, which have no record. A consumer has seen those that it rejected.
// Others were acquired with their neighbours, or removed since, and get no dead letter.
func (a *attempt) passGap(end int64) (err error) {
	for err == nil && len(a.pending) > 0 && a.pending[0].First < end {
		last := min(end-1, a.pending[0].Last)
		if a.pending[0].Cause == sharestate.Rejected {
			err = a.addBelow(last + 1)
		} else {
			gone := a.take(last)
			gone.State = sharestate.Archived
			a.done = appendRange(a.done, gone)
		}
	}
	return err
}

// take removes the offsets up to last from the first pending range, and returns them.
func (a *attempt) take(last int64) sharestate.Range {
	taken := a.pending[0]
	a.pending[0].First = last + 1
	if last == taken.Last {
		a.pending = a.pending[1:]
	}
	taken.Last = last
	return taken
}

// walk is source.Walk within the memory for decompression. Only decompressing tells how much that takes, so it
// starts again with more while that is too little.
func (a *attempt) walk(ctx context.Context, source record.Batch, visit func(*record.Record) error) error {
	if source.Codec() == record.None {
		return source.Walk(0, visit)
	}
	for limit := int64(1 << 20); ; limit *= 4 {
		reserved := limit + source.DecoderBytes()
		if err := a.cfg.Memory.Decompression.Acquire(ctx, reserved); err != nil {
			return err
		}
		err := source.Walk(limit, visit)
		a.cfg.Memory.Decompression.Release(reserved)
		if !errors.Is(err, kerr.MessageTooLarge) || limit >= maxDecompressed {
			return err
		}
	}
}

// addBelow adds the pending offsets below end without key and value.
func (a *attempt) addBelow(end int64) error {
	for len(a.pending) > 0 && a.pending[0].First < end {
		if err := a.add(nil, nil); err != nil {
			return err
		}
		if a.withCopy {
			a.batch.uncopied++
		}
	}
	return nil
}

// add moves the first pending offset to a.batch, or returns errFull. An empty batch takes any size.
func (a *attempt) add(key, value []byte, copied ...record.Header) error {
	one := a.pending[0]
	a.origin.Offset, a.origin.DeliveryCount, a.origin.Cause = one.First, one.DeliveryCount, one.Cause
	headers := append(a.origin.Headers(), copied...)
	size := recordOverhead + len(key) + len(value)
	for _, h := range headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	if len(a.batch.ranges) > 0 && a.batch.bytes+size > min(batchBytes, a.to.maxBytes) {
		return errFull
	}

	// With the record's own time, retention could remove the dead letter at once.
	a.batch.builder.Add(a.cfg.Now().UnixMilli(), key, value, headers...)
	a.batch.bytes += size
	a.batch.ranges = appendRange(a.batch.ranges, a.take(one.First))
	return nil
}

// appendRange appends r, or extends the last range by it.
func appendRange(ranges []sharestate.Range, r sharestate.Range) []sharestate.Range {
	if len(ranges) > 0 {
		last := &ranges[len(ranges)-1]
		if last.Last+1 == r.First && last.DeliveryCount == r.DeliveryCount && last.Cause == r.Cause &&
			last.State == r.State {
			last.Last = r.Last
			return ranges
		}
	}
	return append(ranges, r)
}
