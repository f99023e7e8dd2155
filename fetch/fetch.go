package fetch

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/memory"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/replica"
)

const (
	// gathering is how long a fetch that waits for more than one byte lets records gather before it
	// looks again: it reads all its partitions each time, and any append to one of them would have
	// it do so.
	gathering = 5 * time.Millisecond
	// coldRetry is when a fetch that waits asks a bucket again that failed.
	coldRetry = time.Second
)

// Fetcher is the fetch path over the partitions of this broker. Safe for concurrent use.
type Fetcher struct {
	Sessions Sessions
	// Unsent counts the records from the bucket in unsent responses. Responses shrink as it fills.
	// It is set before the first fetch; nil: they do not.
	Unsent *memory.Pool

	starvedAt  atomic.Pointer[time.Time]
	partitions *replica.Manager
	remote     RemoteReader
}

// New returns the fetch path over m's partitions. remote is nil without a bucket.
func New(m *replica.Manager, remote RemoteReader) *Fetcher {
	return &Fetcher{partitions: m, remote: remote}
}

// Request is one consumer's fetch.
type Request struct {
	MaxWait            time.Duration
	MinBytes, MaxBytes int
	ReadCommitted      bool
	// Closed is closed when the consumer's connection ends, and tells its fetches from those of others. What is read
	// from the bucket follows each consumer's progress. nil: each partition counts as a consumer of its own.
	Closed <-chan struct{}
	// Rack is the consumer's, empty: none. With it, a leader may name a replica that is nearer
	// (KIP-392).
	Rack string
	// FromFollower says that the consumer understands that this broker need not lead (Fetch 11 and
	// later).
	FromFollower bool
	// OmitEmpty says that the consumer cannot be trusted with batches that have no records. Where
	// a read finds no others, it gets a marker that moves it past them.
	OmitEmpty bool
	// DeliversMarkers says that the consumer may take that marker for a record, as kafka-go does.
	DeliversMarkers bool
	Partitions      []PartitionRequest
}

// PartitionRequest asks for the batches of one partition from Offset on.
type PartitionRequest struct {
	TopicPartition     metadata.TopicPartition
	CurrentLeaderEpoch int32 // -1: not given
	Offset             int64
	LastFetchedEpoch   int32 // -1: not given
	MaxBytes           int
	Refused            error // why nothing is read; nil: nothing is known
}

// PartitionResult is the answer for one partition, in the order of the request. The holder releases
// Records.
type PartitionResult struct {
	Err                                 error // nil or wrapping a *kerr.Error; then the offsets are -1
	HighWatermark, LastStable, LogStart int64
	// Diverging says that the reader's log has another history: StartOffset is where the epoch
	// ended that both know.
	Diverging *commitlog.EpochEntry
	Aborted   []commitlog.AbortedTxn
	Records   commitlog.Slice
	Near      *metadata.BrokerID // the replica to read from instead, nil: this one
	// BucketPath tells a follower where the bucket has its records. Nil: there is nothing to tell.
	BucketPath *bucketpath.Response

	cold    bool               // the offset is not in the log but in the bucket
	wait    <-chan struct{}    // closes when cold data may have come
	replica *replica.Partition // nil: not here
}

// Release gives the results' records back.
func Release(results []PartitionResult) {
	for i := range results {
		results[i].Records.Release()
		results[i].Records = commitlog.Slice{}
	}
}

// Fetch answers as soon as MinBytes are there or something has to be told, else after MaxWait with
// what there is. If MinBytes is more than 1 it may notice a few milliseconds later. Results that
// become an answer are to be counted.
func (f *Fetcher) Fetch(ctx context.Context, req *Request) []PartitionResult {
	keys := make([]metadata.TopicPartition, len(req.Partitions))
	for i := range keys {
		keys[i] = req.Partitions[i].TopicPartition
	}

	// Each read ends the watchers of the one before it. Otherwise they would add up, and each would
	// wake all fetches that wait for the partition.
	results := make([]PartitionResult, len(req.Partitions))
	stopWatching := func() {}
	defer func() { stopWatching() }()
	read := func() (enough bool) {
		stopWatching()
		Release(results)
		f.read(req, results)
		enough = Enough(req, results)
		if !enough {
			var watching context.Context
			watching, stopWatching = context.WithCancel(ctx)
			f.watchCold(watching, keys, results)
		}
		return enough
	}

	var pause time.Duration
	if req.MinBytes > 1 {
		pause = gathering
	}
	// Appends to a partition may be nothing to the reader: those of an open transaction, or those
	// that a follower has yet to fetch. They cost a look at that partition, and not at all of them.
	hasNews := func(i int) bool { return f.hasNews(req, &req.Partitions[i]) }
	f.partitions.Waiters().AwaitNews(ctx, req.MaxWait, pause, keys, hasNews, read)
	return results
}

// read fills results once. Only the first partition with records may have more than its limits
// allow, so that a large batch can be read at all.
func (f *Fetcher) read(req *Request, results []PartitionResult) {
	left := req.MaxBytes
	remoteLeft := f.maxRemoteBytes()
	for i := range req.Partitions {
		first := left == req.MaxBytes
		results[i] = f.readPartition(req, &req.Partitions[i], left, remoteLeft, first)
		remoteLeft -= int(RemoteBytes(results[i : i+1]))
		left -= results[i].Records.Bytes

		// What is left out has counted, so the limits bound the work however many batches are empty.
		if req.OmitEmpty && results[i].Records.LacksRecords() {
			results[i].omitEmpty(req.Partitions[i].Offset, req.DeliversMarkers)
		}
	}
}

// Enough returns true if the broker can answer req with results at once. It can if they have
// MinBytes, if req has no partitions, or if one partition has:
//
//   - an error, a diverging epoch, or a nearer replica to tell of;
//   - records from the bucket or from an older segment than the last, however few. No append adds
//     to those. Kafka does the same;
//   - records among which some batches were left out.
//
// A failure of the bucket is the one error that does not end the wait, because the client would ask
// again at once.
func Enough(req *Request, results []PartitionResult) bool {
	total := 0
	for i := range results {
		r := &results[i]
		hasNews := r.Err != nil && !r.bucketFailed() || r.Diverging != nil || r.Near != nil
		isOld := r.Records.Bytes > 0 && (r.cold || r.Records.More)
		if hasNews || isOld {
			return true
		}

		total += r.Records.Bytes
	}
	return total >= req.MinBytes || len(results) == 0
}

// bucketFailed returns true if there may be records when the bucket is asked again.
func (r *PartitionResult) bucketFailed() bool {
	return r.cold && errors.Is(r.Err, kerr.KafkaStorageError)
}

// watchCold wakes the fetch when cold data that it misses has come, or may come if it is asked for
// again. It watches until ctx ends.
func (f *Fetcher) watchCold(ctx context.Context, keys []metadata.TopicPartition, results []PartitionResult) {
	var watched <-chan struct{}
	for i := range results {
		var retry <-chan time.Time
		if results[i].bucketFailed() {
			retry = time.After(coldRetry)
		}

		// Partitions that wait for their turn share a channel, and any of them wakes the whole fetch.
		wait := results[i].wait
		if retry == nil && (wait == nil || wait == watched) {
			continue
		}
		watched = wait

		go func() {
			select {
			case <-wait:
			case <-retry:
			case <-ctx.Done():
				return
			}
			f.partitions.Waiters().Touch(keys[i])
		}()
	}
}

// Count notes in the partitions' metrics what is answered.
func (f *Fetcher) Count(results []PartitionResult) {
	f.noteStarved(results)
	for i := range results {
		traffic := f.partitions.Elsewhere()
		if results[i].replica != nil {
			traffic = results[i].replica.Traffic()
		}

		traffic.Fetches.Add(1)
		traffic.BytesOut.Add(int64(results[i].Records.Bytes))
		if results[i].Err != nil {
			traffic.FailedFetches.Add(1)
		}
	}
}
