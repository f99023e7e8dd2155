package fetch

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/replica"
)

// readPartition reads one partition of a request, at most left bytes, or remoteLeft from the
// bucket. With first, one batch may be larger.
func (f *Fetcher) readPartition(req *Request, p *PartitionRequest, left, remoteLeft int, first bool) PartitionResult {
	var r PartitionResult
	if err := f.readInto(&r, req, p, left, remoteLeft, first); err != nil {
		r.fail(err)
	}
	return r
}

// fail releases the records of r, and makes it tell only of err.
func (r *PartitionResult) fail(err error) {
	r.Records.Release()
	refused := failed(replica.ClientError(err))
	refused.cold = r.cold
	refused.replica = r.replica
	*r = *refused
}

// readInto does the work of readPartition. After an error, r may hold records that the caller has
// to release.
//
// It reads no records if the reader may see none at its offset, or if the limits leave no bytes.
// With first, it reads one batch whatever the limits are.
func (f *Fetcher) readInto(r *PartitionResult, req *Request, p *PartitionRequest, left, remoteLeft int,
	first bool) error {
	visible, err := f.look(r, req, p)
	size := min(p.MaxBytes, left)
	if err != nil || p.Offset >= visible || size <= 0 && !first {
		return err
	}

	return f.readRecords(r, reading{key: p.TopicPartition, log: r.replica.Log(), from: p.Offset, upTo: visible,
		bytes: max(size, 0), remoteBytes: remoteLeft, first: first, committed: req.ReadCommitted,
		closed: req.Closed})
}

// hasNews returns true if there is something to tell about a partition, or may be.
func (f *Fetcher) hasNews(req *Request, p *PartitionRequest) bool {
	var r PartitionResult
	visible, err := f.look(&r, req, p)
	return err != nil || r.Diverging != nil || r.Near != nil || p.Offset < visible
}

// look fills in what there is to tell about a partition besides its records. It returns up to which
// offset the reader may have those: 0 if it has to do something else first.
func (f *Fetcher) look(r *PartitionResult, req *Request, p *PartitionRequest) (visible int64, err error) {
	if p.Refused != nil {
		return 0, p.Refused
	}
	partition, err := f.partitions.Partition(p.TopicPartition)
	if err != nil {
		return 0, err
	}

	// A consumer would wait here for records that the new leader has.
	r.replica = partition
	if partition.Replaced() {
		return 0, kerr.NotLeaderForPartition
	}
	if err := partition.CheckReader(p.CurrentLeaderEpoch, req.FromFollower); err != nil {
		return 0, err
	}

	o := partition.Offsets()
	r.HighWatermark = o.HighWatermark
	r.LastStable = o.LastStable
	r.LogStart = o.LogStart
	r.Diverging, err = findDivergence(partition.Log(), p, o.LogStart)
	if err != nil || r.Diverging != nil {
		return 0, err
	}

	if p.Offset < o.LogStart || p.Offset > o.End {
		return 0, kerr.OffsetOutOfRange
	}

	if near := partition.NearReplica(req.Rack, p.Offset); near != metadata.NoBroker {
		r.Near = &near
		return 0, nil
	}

	// A consumer sees what is on every in-sync replica, and with read_committed no open
	// transaction.
	if req.ReadCommitted {
		return o.LastStable, nil
	}
	return o.HighWatermark, nil
}

// A reading is what is to be read of one partition: records at offsets [from, upTo).
type reading struct {
	key         metadata.TopicPartition
	log         *commitlog.Log
	from, upTo  int64
	bytes       int  // at most
	remoteBytes int  // at most, if they come from the bucket
	first       bool // but one batch in any case
	committed   bool // aborted transactions have to be listed

	closed <-chan struct{} // Request.Closed
}

// readRecords reads from the tier that holds the offset.
func (f *Fetcher) readRecords(r *PartitionResult, q reading) (err error) {
	r.cold = false
	if q.from < q.log.LocalStart() {
		return f.readCold(r, q, nil)
	}

	r.Records, err = q.log.Read(q.from, q.upTo, q.bytes, q.first)
	var damage *commitlog.CorruptionError
	switch {
	case err == nil:
		return f.listAborted(r, q)
	case errors.Is(err, kerr.OffsetOutOfRange): // the records have left the log meanwhile
		return f.readCold(r, q, nil)
	case errors.As(err, &damage) && f.remote != nil && !wasCompacted(r, q): // perhaps the bucket has them, too
		return f.readCold(r, q, err)
	}
	return err
}

// wasCompacted reports whether the log or the bucket may lack records at the offsets of q. Then one
// is no substitute for the other: it may have a value of which the other lacks the tombstone. Behind what was compacted
// in the bucket, that has all records.
func wasCompacted(r *PartitionResult, q reading) bool {
	return r.replica.Config().CleanupCompact && q.log.RemoteCompacted() == 0 || q.from < q.log.Thinned()
}

// readCold reads records from the bucket that the log no longer has, or that it cannot read because
// of damage. damage is nil in the first case.
func (f *Fetcher) readCold(r *PartitionResult, q reading, damage error) (err error) {
	r.cold = true
	if f.remote == nil {
		return kafkaerr.New(kerr.KafkaStorageError, "offset %d is neither local nor in a bucket", q.from)
	}

	if q.remoteBytes <= 0 && !q.first {
		return nil
	}

	// Records that the bucket has behind the log's start may be of a leader that lost its end, so
	// the log's are read. Only where the log is damaged there is no choice.
	visible := q.upTo
	if damage == nil {
		q.upTo = min(q.upTo, q.log.LocalStart())
	}
	r.Records, r.wait, err = f.readRemote(q)
	if err != nil {
		return cmp.Or(damage, err)
	}

	// Compaction has left nothing between the offset and the log: the reader goes on there.
	if r.wait == nil && r.Records.Bytes == 0 && q.first && q.upTo < visible {
		q.from = q.upTo
		q.upTo = visible
		return f.readRecords(r, q)
	}
	return f.listAborted(r, q)
}

// listAborted lists the aborted transactions among the records of r. Their records are there, and
// the consumer has to leave them out.
func (f *Fetcher) listAborted(r *PartitionResult, q reading) error {
	if !q.committed || r.Records.Bytes == 0 {
		return nil
	}

	// Transactions behind the last record are listed when the consumer comes there: there may be
	// many.
	upTo := q.upTo
	if end := r.Records.End; end > 0 {
		upTo = min(upTo, end)
	}

	// The log comes first: what leaves it after that is in the bucket by then.
	txns, err := q.log.Aborted(q.from, upTo)
	if err != nil {
		return err
	}
	if !r.cold && q.from < q.log.LocalStart() { // the segment has left it, with its list
		r.Records.Release()
		r.Records = commitlog.Slice{}
		return f.readCold(r, q, nil)
	}

	if r.cold {
		remote, wait, err := f.remote.Aborted(q.key, q.from, upTo, q.log.FirstValid())
		if wait != nil {
			// Without the list the consumer would take aborted records for committed ones.
			r.Records.Release()
			r.Records = commitlog.Slice{}
			r.wait = wait
		}
		if err != nil || wait != nil {
			return err
		}
		txns = append(txns, remote...)
	}

	// Both tiers list what both still hold. No two transactions begin at one offset.
	slices.SortFunc(txns, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	r.Aborted = slices.CompactFunc(txns,
		func(a, b commitlog.AbortedTxn) bool { return a.FirstOffset == b.FirstOffset })
	return nil
}

// findDivergence compares the last epoch that a reader knows with the log's history (KIP-595). It
// returns nil if they agree. OFFSET_OUT_OF_RANGE: the log begins behind the reader's offset, or in
// a later epoch than the reader's.
func findDivergence(log *commitlog.Log, p *PartitionRequest, logStart int64) (*commitlog.EpochEntry, error) {
	if p.LastFetchedEpoch < 0 {
		return nil, nil
	}
	epoch, end := log.EpochEnd(p.LastFetchedEpoch)
	if epoch < 0 || p.Offset < logStart {
		return nil, kerr.OffsetOutOfRange
	}
	if epoch < p.LastFetchedEpoch || end < p.Offset {
		return &commitlog.EpochEntry{Epoch: epoch, StartOffset: end}, nil
	}
	return nil, nil
}
