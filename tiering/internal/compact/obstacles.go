package compact

import (
	"context"
	"fmt"
	"slices"
	"time"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// An obstacle keeps a pass from some of the dirty segments.
type obstacle struct {
	cleanable int    // how many lie before it
	what      string // what the pass waits for, for people; empty: there is no obstacle
	// isFault is true if an operator has to act. Other obstacles matter only when max.compaction.lag.ms has passed.
	isFault bool
}

// limit moves o before the dirty segment i, unless it is there.
func (o *obstacle) limit(i int, isFault bool, what string) {
	if i >= 0 && i < o.cleanable {
		*o = obstacle{cleanable: i, what: what, isFault: isFault}
	}
}

// findObstacle returns what keeps a pass from the first n dirty segments.
func (t *turn) findObstacle(ctx context.Context, n int) (obstacle, error) {
	o := obstacle{cleanable: n}
	for _, find := range []func(context.Context, *obstacle) error{t.findOtherWork, t.findGap, t.findUnconverted,
		t.findRecentCommits} {
		if err := find(ctx, &o); err != nil {
			return o, err
		}
	}

	if o.cleanable < t.backlog.lastOfCopy() {
		o.limit(0, false, "all of the copy that an older version has made")
	}
	return o, nil
}

// findOtherWork looks for work that replaces segments itself.
func (t *turn) findOtherWork(ctx context.Context, o *obstacle) error {
	l := t.partition.Log()
	if manifest.IsCopy(t.backlog.dirty, l.FirstSegment()) || l.Thinned() > t.live.To {
		what := "the upload of the log that the leader has compacted on its disk"
		if len(l.Damaged()) > 0 {
			o.limit(0, true, what+", which is damaged")
		}
		o.limit(0, false, what)
		return nil
	}

	same, err := t.HasLeadersRecords(ctx, t.partition)
	if err != nil {
		return err
	}
	if !same {
		o.limit(0, false, "the leader to replace segments that have other records than its log")
	}

	erasing, err := t.Store.IsBeingErased(ctx, t.partition.Key().TopicID)
	if erasing {
		o.limit(0, false, "an erasure")
	}
	return err
}

// findGap looks for missing records that may still come back. Their values must find their tombstones then.
func (t *turn) findGap(ctx context.Context, o *obstacle) error {
	l := t.partition.Log()
	next := max(t.state.CleanOffset, l.LogStart())
	for i := range t.backlog.dirty[:o.cleanable] {
		row := &t.backlog.dirty[i]
		if next >= row.BaseOffset {
			next = row.EndOffset
			continue
		}

		accepted, err := t.Store.IsLossAccepted(ctx, t.partition.Key(), next, row.BaseOffset)
		if err != nil {
			return err
		}
		if !accepted || row.BaseOffset > l.FirstValid() {
			o.limit(i, true, fmt.Sprintf("offsets %d to %d, which the bucket lacks", next, row.BaseOffset-1))
			return nil
		}
		next = row.EndOffset
	}
	return nil
}

// findUnconverted looks for records that a table has yet to get.
func (t *turn) findUnconverted(ctx context.Context, o *obstacle) error {
	converted, err := t.converted(ctx)
	if err != nil {
		return err
	}
	isNeeded := func(row metadata.RemoteSegment) bool {
		return row.EndOffset > converted.All && t.isRecentUpload(&row)
	}
	o.limit(slices.IndexFunc(t.backlog.dirty, isNeeded), false, "a table to convert the records")
	return nil
}

// findRecentCommits looks for commits that a restore would abort, because the bucket lacks records of the transaction
// in other partitions. It could not bring back the values that they have superseded.
func (t *turn) findRecentCommits(ctx context.Context, o *obstacle) error {
	hasMarkers := func(p commitlog.ProducerInfo) bool { return p.CoordinatorEpoch >= 0 }
	if o.cleanable == 0 || !t.ShipsTails() || jobs.IsManual(ctx) ||
		!slices.ContainsFunc(t.partition.Log().Producers(), hasMarkers) {
		return nil
	}
	reports, err := t.Store.TailReports(ctx)
	if err != nil {
		return err
	}

	var lag time.Duration
	for id, report := range reports {
		if t.Image().Live(id) {
			lag = max(lag, report.ReportAge+report.Age)
		}
	}
	isRecent := func(row metadata.RemoteSegment) bool {
		return t.backlog.now.Sub(row.ChangedAt) < lag && t.isRecentUpload(&row)
	}
	o.limit(slices.IndexFunc(t.backlog.dirty, isRecent), false, "all brokers to ship their tails")
	return nil
}

// isRecentUpload reports whether no pass has looked at row, and it may still wait.
func (t *turn) isRecentUpload(row *metadata.RemoteSegment) bool {
	return row.EndOffset > t.partition.Log().RemoteCompacted() && t.backlog.mayWaitFor(row)
}
