package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/commitlog"
	"varve/internal/base/textfmt"
	"varve/internal/config/feature"
	"varve/internal/replication/txnrow"
	"varve/metadata"
	"varve/tiering"
)

// Partitions are uploaded each by itself. So the bucket may have a committed transaction in one, and
// none of its records in another. This file is for producers without commit records (commits.go).
// The backup has those of the id's recent transactions, and each bundle has the time of the
// producer's last marker.

const (
	// markerSpread is by how much the markers of one transaction may differ in time, below equalMarkerTimes.
	markerSpread = 50 * time.Millisecond
	// equalMarkerTimes is the feature level from which all brokers give the markers of a commit one timestamp.
	equalMarkerTimes = feature.MirrorContexts
	// rowDelay is how long after a transaction's markers its row may be written once more.
	rowDelay = 1500 * time.Millisecond
	// bundlesAtOnce bounds the requests to the bucket.
	bundlesAtOnce = 32
)

// A backupState is a backup's time and feature level. It is unknown since when the cluster had that level.
type backupState struct {
	at    time.Time
	level feature.Level
}

// spread returns by how much other markers of a commit may differ from one with that time. Any tolerance also hides a
// commit that follows as closely.
func (b backupState) spread(marker time.Time) time.Duration {
	if b.level >= equalMarkerTimes && marker.After(b.at) {
		return 0
	}
	return markerSpread
}

// An incompleteID is a transactional id whose transactions went on after the bucket's logs end.
type incompleteID struct {
	ID         string    `json:"transactional_id"`
	Until      time.Time `json:"ended_until"`
	Partitions []string  `json:"may_lack_records"`
}

// A logEnd is what the last segment of a partition says of producers.
type logEnd struct {
	producers []commitlog.ProducerInfo
	ends      []commitlog.TxnEnd
	newest    int64 // ms
}

// wholeUntil returns up to when the log has all of a producer's transactions. isMarker is true if one
// of them ended then.
func (e logEnd) wholeUntil(producer int64) (at time.Time, isMarker bool) {
	p := e.stateOf(producer)
	if p.Epoch < 0 { // it has expired, or never wrote here
		return time.UnixMilli(e.newest), false
	}
	if p.TxnStartOffset < 0 {
		return time.UnixMilli(p.LastTimestamp), true
	}
	for _, end := range e.ends {
		if end.ProducerID == producer && end.MarkerTime >= 0 {
			return time.UnixMilli(end.MarkerTime), true
		}
	}
	return time.Time{}, false
}

// hasRetired reports whether the log has the marker after which a producer cannot write. An earlier restore sends one
// to each participant when that gets a leader, so their times differ.
func (e logEnd) hasRetired(producer int64) bool {
	return e.stateOf(producer).Epoch > txnrow.LastEpoch
}

// stateOf returns what the log knows of a producer. Its epoch is -1 if that is nothing.
func (e logEnd) stateOf(producer int64) commitlog.ProducerInfo {
	i := slices.IndexFunc(e.producers, func(p commitlog.ProducerInfo) bool { return p.ProducerID == producer })
	if i < 0 {
		return commitlog.ProducerInfo{Epoch: -1}
	}
	return e.producers[i]
}

// behind returns the participants of row that may lack records of a transaction which has ended, and
// when the last such transaction is known to have ended. The last markers of the partitions aborted prove no commit.
func behind(row metadata.Transaction, logs map[metadata.TopicPartition]logEnd,
	aborted []metadata.TopicPartition, backup backupState) ([]metadata.TopicPartition, time.Time) {
	id := row.Producer.ID
	var last, needed time.Time
	if row.Outcome == metadata.Committed {
		last, needed = row.ChangedAt, row.ChangedAt.Add(-rowDelay)
	}

	// A marker that has begun an epoch may reach the partitions at different times. Any log with that epoch has it.
	var newEpochAt time.Time
	var newEpoch int16
	for _, tp := range row.Participants {
		at, isMarker := logs[tp].wholeUntil(id)
		state := logs[tp].stateOf(id)
		earliest := at.Add(-backup.spread(at))
		switch {
		case !isMarker || slices.Contains(aborted, tp):
		case state.LastSequence < 0 && at.After(newEpochAt):
			newEpochAt, newEpoch = at, state.Epoch
		case state.LastSequence >= 0 && earliest.After(needed):
			last, needed = at, earliest
		}
	}
	if newEpochAt.After(last) {
		last = newEpochAt
	}

	return slices.DeleteFunc(slices.Clone(row.Participants), func(tp metadata.TopicPartition) bool {
		at, _ := logs[tp].wholeUntil(id)
		hasEpoch := logs[tp].stateOf(id).Epoch >= newEpoch || !at.Before(newEpochAt)
		return !at.Before(needed) && hasEpoch || logs[tp].hasRetired(id)
	}), last
}

// addIncomplete names the transactional ids of rows whose committed transactions may lack records.
// names are those of all topics.
func (report *Report) addIncomplete(ctx context.Context, f *abortFinder, rows []metadata.Transaction,
	names map[metadata.TopicID]string) error {
	for _, row := range rows {
		if report.described[row.Producer.ID] {
			continue
		}
		partitions, until, err := f.lagging(ctx, row)
		if err != nil {
			return err
		}

		id := incompleteID{ID: row.ID, Until: until.UTC(), Partitions: partitionNames(partitions, names)}
		if len(id.Partitions) > 0 {
			report.sayIncomplete(id)
		}
	}
	return nil
}

// partitionNames returns the sorted names of those partitions whose topics exist.
func partitionNames(partitions []metadata.TopicPartition, names map[metadata.TopicID]string) (sorted []string) {
	for _, tp := range partitions {
		if name, exists := names[tp.TopicID]; exists {
			sorted = append(sorted, fmt.Sprintf("%s-%d", name, tp.Partition))
		}
	}
	slices.Sort(sorted)
	return sorted
}

func (report *Report) sayIncomplete(id incompleteID) {
	report.say("committed transactions of %q may lack records in %s: they went on until %s, and the bucket has "+
		"less of these", id.ID, strings.Join(id.Partitions, ", "), textfmt.UTC(id.Until))
	report.Incomplete = append(report.Incomplete, id)
}

// possibleSplit returns an error if a transaction without a commit record may count in only some partitions.
func (report *Report) possibleSplit() error {
	var partitions []string
	for _, id := range report.Incomplete {
		partitions = append(partitions, id.Partitions...)
	}
	for _, cut := range report.Cuts {
		if cut.Partial {
			partitions = append(partitions, fmt.Sprintf("%s-%d", cut.Topic, cut.Partition))
		}
	}
	if len(partitions) == 0 {
		return nil
	}

	slices.Sort(partitions)
	return fmt.Errorf("the restore is complete, but committed transactions may lack records in %s: "+
		"check them in the application", nameSome(slices.Compact(partitions)))
}

// readLogEnds reads those of the segments last whose partitions are wanted. A bundle that is missing or damaged tells
// of no producer.
func readLogEnds(ctx context.Context, bucket tiering.Bucket, wanted map[metadata.TopicPartition]bool,
	last []metadata.RemoteSegment) (map[metadata.TopicPartition]logEnd, error) {
	var noting sync.Mutex
	logs := map[metadata.TopicPartition]logEnd{}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(bundlesAtOnce)
	for i := range last {
		if !wanted[last[i].TopicPartition] {
			continue
		}
		readers.Go(func() error {
			producers, ends, err := tiering.ProducersAt(ctx, bucket, &last[i])
			if errors.Is(err, tiering.ErrUnavailable) {
				return err
			}
			noting.Lock()
			defer noting.Unlock()
			logs[last[i].TopicPartition] = logEnd{producers, ends, last[i].MaxTimestamp}
			return ctx.Err()
		})
	}
	return logs, readers.Wait()
}
