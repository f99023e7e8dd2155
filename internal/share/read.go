package share

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/fetch"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
	"varve/replica"
)

// readBackoff is the time after which a read that has failed or hangs is tried again.
const readBackoff = time.Second

// A read is what one fetch wants of a partition, and then what was found.
type read struct {
	extent
	last               int64 // the last offset that it can acquire
	minBytes, maxBytes int
	remoteBytes        int64 // what the response has from the bucket already
	committed          bool

	fetch.PartitionResult
	batches []delivery.Batch
	ends    []int // of batches in Records, in bytes
}

// batchSizes describes the batches of a partition's previous read.
type batchSizes struct {
	bytes   int   // average
	offsets int64 // average
	last    delivery.Batch
}

// estimate returns how many bytes to read for the offsets from first to last. Half a batch to spare costs little,
// since the log checks only whole ones.
func (s batchSizes) estimate(first, last int64) int {
	if s.last.First < first && first <= s.last.Last {
		first = s.last.First
	}
	batches := (last-first)/max(s.offsets, 1) + 1
	return int(min((float64(batches)+0.5)*float64(s.bytes), math.MaxInt32))
}

// read fills r without waiting for the bucket. Members limit records, and logs are read by bytes. So it estimates
// the size from the previous read, and reads again if that was too little. REQUIRES: the turn.
func (p *partition) read(r *read) {
	for previous := 0; ; previous = r.Records.Bytes {
		size := min(max(p.sizes.estimate(r.from, r.last), r.minBytes, 2*previous), r.maxBytes)
		r.Records.Release()
		r.PartitionResult = p.readAt(r.from, size, r.committed, r.remoteBytes)
		enough := r.scan()

		n := len(r.batches)
		if n == 0 {
			break
		}
		end := r.batches[n-1].Last + 1
		p.sizes = batchSizes{r.ends[n-1] / n, (end - r.batches[0].First) / int64(n), r.batches[n-1]}
		if enough || end >= r.to || size == r.maxBytes || r.Records.Bytes <= previous {
			return
		}
	}

	visible := r.HighWatermark
	if r.committed {
		visible = r.LastStable
	}
	if r.Err == nil && r.Pending() == nil && r.Records.Bytes == 0 && r.to <= visible { // compaction has left nothing
		r.batches, r.ends = []delivery.Batch{{First: r.from, Last: r.to - 1, Empty: true}}, []int{0}
	}
}

func (p *partition) readAt(offset int64, maxBytes int, committed bool, remoteBytes int64) fetch.PartitionResult {
	return p.cfg.Fetcher.ReadPartition(fetch.PartitionRequest{TopicPartition: p.key.TopicPartition, Offset: offset,
		CurrentLeaderEpoch: p.leaderEpoch, LastFetchedEpoch: -1, MaxBytes: maxBytes}, committed, remoteBytes)
}

// scan lists the batches up to r.last, not counting markers, and on to the first that can be delivered.
// It returns true if it got there.
func (r *read) scan() (enough bool) {
	r.batches, r.ends = r.batches[:0], r.ends[:0]
	end, markers, deliverable := 0, int64(0), false
	err := r.Headers(func(h record.Batch) bool {
		b := delivery.Batch{First: h.BaseOffset(), Last: h.LastOffset(), Empty: h.Count() == 0, Control: h.Control()}
		b.Aborted = h.Transactional() && !h.Control() && slices.ContainsFunc(r.Aborted,
			func(t commitlog.AbortedTxn) bool {
				return t.ProducerID == h.ProducerID() && t.FirstOffset <= b.Last && b.First <= t.LastOffset
			})
		end += int(h.Size())
		r.batches, r.ends = append(r.batches, b), append(r.ends, end)
		if b.Control {
			markers++
		}
		deliverable = deliverable || !b.Empty && !b.Control && !b.Aborted
		enough = deliverable && b.Last >= r.last+markers
		return !enough
	})
	if err != nil {
		r.Err, r.batches = replica.ClientError(err), nil
	}
	return enough
}

// isShort reports whether the read has fewer bytes than the fetch waits for, and appends would add to them.
func (r *read) isShort() bool {
	n := r.Records.Bytes
	return n > 0 && n < min(r.minBytes, r.maxBytes) && !r.Records.More && r.coldBytes() == 0
}

func (r *read) coldBytes() int64 {
	return fetch.RemoteBytes([]fetch.PartitionResult{r.PartitionResult})
}

// keep drops the batches without acquired records.
func (r *read) keep(acquired []sharestate.Range) {
	var spans [][2]int
	from := 0
	for i, b := range r.batches {
		for len(acquired) > 0 && acquired[0].Last < b.First {
			acquired = acquired[1:]
		}
		switch n := len(spans); {
		case len(acquired) == 0 || acquired[0].First > b.Last:
		case n > 0 && spans[n-1][1] == from:
			spans[n-1][1] = r.ends[i]
		default:
			spans = append(spans, [2]int{from, r.ends[i]})
		}
		from = r.ends[i]
	}
	r.Keep(spans)
}

// readError returns the error of a read for share consumers, who know neither offsets nor leader epochs.
func readError(err error) error {
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange): // the bucket lacks records, and the log start has yet to follow
		return kerr.KafkaStorageError
	case errors.Is(err, kerr.FencedLeaderEpoch):
		return kerr.NotLeaderForPartition
	}
	return err
}

// readBatches returns a copy of whole batches from offset on, at least one if there is any. It waits for the bucket.
// OFFSET_OUT_OF_RANGE: offset is below the log start.
func (p *partition) readBatches(ctx context.Context, offset int64, maxBytes int) ([]byte, error) {
	for {
		r := p.readAt(offset, maxBytes, false, 0)
		data, err := r.Records.AppendTo(nil)
		r.Records.Release()
		switch {
		case r.Err != nil && offset < p.replica.Offsets().LogStart:
			return nil, r.Err
		case r.Err != nil:
			return nil, readError(r.Err)
		case offset >= r.HighWatermark: // of a new leader; this must not look like a hole
			return nil, kerr.OffsetNotAvailable
		case err != nil || len(data) > 0 || r.Pending() == nil:
			return record.Whole(data), err
		case !sleep(ctx, readBackoff, r.Pending()):
			return nil, ctx.Err()
		}
	}
}

// sleep waits for d, or for early, which may be nil. It returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration, early <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-early:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
