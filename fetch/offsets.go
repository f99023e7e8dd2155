package fetch

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
)

// The special timestamps of ListOffsets.
const (
	Latest                = -1
	Earliest              = -2
	MaxTimestamp          = -3 // KIP-734
	EarliestLocal         = -4 // KIP-405
	LatestTiered          = -5 // KIP-1005
	EarliestPendingUpload = -6 // KIP-1023
)

// Isolation is how far a reader may see.
type Isolation int8

const (
	ReadUncommitted Isolation = iota // up to the high watermark
	ReadCommitted                    // up to the last stable offset
	LogEnd                           // everything: the reader is another broker
)

// none is the answer if there is no such offset.
var none = commitlog.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}

// ListOffset answers one partition of ListOffsets. It returns offset -1 if there is none that fits.
// FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER and the like are errors. ctx
// bounds look-ups in the bucket.
func (f *Fetcher) ListOffset(ctx context.Context, tp metadata.TopicPartition, leaderEpoch int32, timestamp int64,
	isolation Isolation) (commitlog.TimestampOffset, error) {
	p, err := f.partitions.Partition(tp)
	if err != nil {
		return none, err
	}
	if leaderEpoch < -1 {
		return none, kerr.FencedLeaderEpoch // as Kafka does here and for EpochEnd, and not for a fetch
	}

	// Only the leader answers, with one exception: another broker may ask any replica where the
	// files of that replica begin.
	if err := p.CheckReader(leaderEpoch, isolation == LogEnd && timestamp == EarliestLocal); err != nil {
		return none, err
	}

	// The high watermark of a new leader may still lie below that of its predecessor. Caught comes
	// before Offsets: the high watermark only rises, so one that is read after Caught was true is
	// high enough.
	caught := isolation == LogEnd || p.Caught()
	o := p.Offsets()
	visible := o.HighWatermark
	switch isolation {
	case ReadCommitted:
		visible = o.LastStable
	case LogEnd:
		visible = p.Log().End()
	}

	// Until the leader has caught up, its ends may lie before those that clients have been told.
	if timestamp < 0 && timestamp != Earliest && timestamp != EarliestLocal && !caught {
		return none, kerr.OffsetNotAvailable
	}

	switch timestamp {
	case Latest:
		return commitlog.TimestampOffset{Timestamp: -1, Offset: visible, LeaderEpoch: p.LeaderEpoch()}, nil
	case Earliest:
		if isolation != LogEnd && !f.awaitBeginning(ctx, p) {
			return none, kerr.OffsetNotAvailable
		}
		return offsetOf(p.Log(), p.Offsets().LogStart), nil
	case EarliestLocal:
		return offsetOf(p.Log(), o.LocalStart), nil
	case LatestTiered, EarliestPendingUpload:
		return f.tierEdge(ctx, p, o, timestamp)
	case MaxTimestamp:
		return f.maxTimestamp(ctx, p, visible)
	}
	return f.byTimestamp(ctx, p, timestamp, visible, caught)
}

// byTimestamp finds the first record with a timestamp at or after ts. The predecessor of a leader
// that has not caught up may have told clients of records above the high watermark: those are
// looked through, too, so that the answer is not a later one, and OFFSET_NOT_AVAILABLE if it is one
// of them.
func (f *Fetcher) byTimestamp(ctx context.Context, p *replica.Partition, ts, visible int64,
	caught bool) (commitlog.TimestampOffset, error) {
	limit := visible
	if !caught {
		limit = p.Log().End()
	}
	found, err := f.searchTiers(ctx, p, ts, limit)
	if err == nil && found.Offset >= visible {
		return none, kerr.OffsetNotAvailable
	}
	return found, err
}

const (
	// beginWait is how long a client waits for a log start that can be read. Package tiering has
	// found one after two searches, a second apart.
	beginWait = 4 * time.Second
	// beginPause is between two tries. Each append wakes the client's wait, and would cause another
	// try.
	beginPause = 20 * time.Millisecond
)

// awaitBeginning waits until the log start can be read, and returns false if that takes too long.
// Clients on librdkafka take OFFSET_NOT_AVAILABLE for a failure when they ask where a log begins.
func (f *Fetcher) awaitBeginning(ctx context.Context, p *replica.Partition) bool {
	return f.partitions.Waiters().AwaitPaced(ctx, beginWait, beginPause, []metadata.TopicPartition{p.Key()},
		func() bool { return f.canBegin(ctx, p, p.Offsets()) })
}

// canBegin returns true if the log start can be read. It cannot while the first records are missing
// in both tiers, until package tiering has found out what becomes of that: a client that was sent
// there would get nothing, or go on at the end.
func (f *Fetcher) canBegin(ctx context.Context, p *replica.Partition, o replica.Offsets) bool {
	if o.LogStart >= o.LocalStart {
		return true
	}
	if f.remote == nil {
		return false
	}
	from, to, err := f.remote.Tiered(ctx, p.Key())
	return err != nil || from <= o.LogStart && o.LogStart < to // without an answer the log start counts as readable
}

// offsetOf returns an offset without a timestamp.
func offsetOf(l *commitlog.Log, offset int64) commitlog.TimestampOffset {
	return commitlog.TimestampOffset{Timestamp: -1, Offset: offset, LeaderEpoch: l.EpochAt(offset)}
}

// tierEdge returns the last offset in the bucket (LatestTiered) or the first that is not there.
func (f *Fetcher) tierEdge(ctx context.Context, p *replica.Partition, o replica.Offsets,
	which int64) (commitlog.TimestampOffset, error) {
	if f.remote == nil {
		return none, nil
	}
	_, end, err := f.remote.Tiered(ctx, p.Key())
	switch {
	case err != nil:
		return none, err
	case which == EarliestPendingUpload:
		return offsetOf(p.Log(), max(end, o.LogStart)), nil
	case end <= o.LogStart:
		return none, nil
	}
	return offsetOf(p.Log(), end-1), nil
}

// maxTimestamp finds the record with the greatest timestamp among the offsets below limit. It
// searches the log before the bucket, because a record that leaves the log meanwhile is in the
// bucket already. If both have the same greatest timestamp, the record of the bucket wins.
func (f *Fetcher) maxTimestamp(ctx context.Context, p *replica.Partition, limit int64) (commitlog.TimestampOffset,
	error) {
	best, ok, err := p.Log().MaxTimestamp(limit)
	if err != nil {
		return none, err
	}

	o := p.Offsets()
	since := int64(-1)
	if ok {
		since = best.Timestamp
	}
	needed, err := f.needsBucket(ctx, p, o, since)
	if err != nil {
		return none, err
	}
	if needed {
		cold, found, err := f.remote.MaxTimestamp(ctx, p.Key(), o.LogStart)
		if err != nil {
			return none, err
		}
		if found && cold.Offset < limit && (!ok || cold.Timestamp >= best.Timestamp) {
			best = cold
			ok = true
		}
	}
	if !ok {
		return none, nil
	}
	return best, nil
}

// hasHistory returns true if the first records of a partition have left its log for the bucket.
func (f *Fetcher) hasHistory(o replica.Offsets) bool {
	return f.remote != nil && o.LocalStart > o.LogStart
}

// needsBucket returns true if a record that has left the log may have a timestamp at or after ts.
// Otherwise the log has the answer, and a look-up by time need not download what both tiers have.
func (f *Fetcher) needsBucket(ctx context.Context, p *replica.Partition, o replica.Offsets, ts int64) (bool, error) {
	if !f.hasHistory(o) {
		return false, nil
	}
	newest, err := f.remote.NewestTime(ctx, p.Key(), o.LogStart, o.LocalStart)
	return newest >= ts, err
}

// searchTiers finds the first record below the offset limit with a timestamp at or after ts. It
// searches the bucket, which has the older records, and then the log.
//
// If the local start of the log has moved meanwhile, it searches both again. A record may have
// reached the bucket after the first search, and left the log before the second.
func (f *Fetcher) searchTiers(ctx context.Context, p *replica.Partition, ts, limit int64) (commitlog.TimestampOffset,
	error) {
	for {
		o := p.Offsets()
		needed, err := f.needsBucket(ctx, p, o, ts)
		if err != nil {
			return none, err
		}
		if needed {
			found, ok, err := f.remote.OffsetForTimestamp(ctx, p.Key(), ts, o.LogStart)
			if err != nil || ok && found.Offset < limit {
				return found, err
			}
		}

		found, ok, err := p.Log().OffsetForTimestamp(ts, limit)
		_, damaged := errors.AsType[*commitlog.CorruptionError](err)
		switch {
		case damaged && f.hasHistory(o):
			// The bucket may have a sound copy of the damaged batch.
			cold, ok, coldErr := f.remote.OffsetForTimestamp(ctx, p.Key(), ts, o.LogStart)
			if coldErr != nil || !ok || cold.Offset >= limit {
				return none, err
			}
			return cold, nil
		case err != nil:
			return none, err
		case p.Log().LocalStart() != o.LocalStart:
			continue
		case !ok:
			return none, nil
		}
		return found, nil
	}
}

// EpochEnd answers one partition of OffsetForLeaderEpoch. It returns the greatest epoch at or below
// epoch and where that ended, or (-1, -1) if the log has none.
func (f *Fetcher) EpochEnd(tp metadata.TopicPartition, currentLeaderEpoch, epoch int32) (int32, int64, error) {
	p, err := f.partitions.Partition(tp)
	if err != nil {
		return -1, -1, err
	}

	if currentLeaderEpoch < -1 {
		return -1, -1, kerr.FencedLeaderEpoch
	}
	if err := p.CheckLeader(currentLeaderEpoch); err != nil {
		return -1, -1, err
	}

	found, end := p.Log().EpochEnd(epoch)
	return found, end, nil
}
