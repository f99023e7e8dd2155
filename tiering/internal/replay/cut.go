package replay

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A cutter finds markers for a commits.Recovery, and turns the commits that it aborts into aborts. The two have the
// same size, so no offset or position changes. It reads only the logs that it is asked about.
type cutter struct {
	*Index
	ctx      context.Context
	recovery *commits.Recovery
	scratch  *spool
	shipped  map[metadata.TopicPartition]*partition
	cutLogs  map[metadata.TopicPartition]*cutLog
	err      error // the first one
}

type cutLog struct {
	commits.Stored
	exists  bool
	markers map[int64][]marker // by producer
	read    map[int]bool       // the sources of those
	// next has the markers that follow the last segment, with no records of their transactions between. nil: not read.
	next map[int64]commitlog.TxnEnd
}

// A marker is in the source Live[source], or in the scratch file if that is -1. Only there it has a position.
type marker struct {
	source   int
	position int64
	offset   int64
	time     int64
	commit   bool
}

// cutTransactions does nothing without Config.Recovery.
func (x *Index) cutTransactions(ctx context.Context, all []*partition, scratch *spool, o Options) error {
	c := &cutter{Index: x, ctx: ctx, recovery: x.cfg.Recovery, scratch: scratch,
		shipped: map[metadata.TopicPartition]*partition{}, cutLogs: map[metadata.TopicPartition]*cutLog{}}
	if c.recovery == nil {
		return nil
	}
	for _, p := range all {
		c.shipped[p.TopicPartition] = p
	}
	aborted := c.recovery.Decide(c)

	// How far each producer's commits reach in each log, and since when the log has aborted ones.
	reach, since := map[metadata.TopicPartition]map[int64]int64{}, map[metadata.TopicPartition]int64{}
	for _, t := range c.recovery.Transactions() {
		for _, tp := range t.Partitions {
			if reach[tp] == nil {
				reach[tp] = map[int64]int64{}
			}
			if !t.Aborted {
				reach[tp][t.Producer] = max(reach[tp][t.Producer], t.Spans[tp].To)
			}
			if from, ok := aborted[t.Producer]; ok {
				since[tp] = min(cmp.Or(since[tp], from), from)
			}
		}
	}
	for tp, ends := range reach {
		next := c.log(tp).next
		outcome := func(producer, first int64) (commit, known bool) {
			if end, ok := next[producer]; ok && end.FirstOffset == first && end.MarkerTime < aborted[producer] {
				return end.Commit, true
			}
			return first < ends[producer], first < ends[producer] || aborted[producer] != 0
		}
		if p := c.shipped[tp]; p != nil {
			p.outcome = outcome
		}
		if since[tp] != 0 && c.load(tp, since[tp]).exists && c.err == nil {
			c.err = c.abort(tp, aborted, outcome, o)
		} else if c.err == nil && c.endsInSegment(tp) {
			c.err = c.abort(tp, nil, outcome, o)
		}
	}
	return c.err
}

func (c *cutter) log(tp metadata.TopicPartition) *cutLog {
	if c.cutLogs[tp] == nil {
		stored, err := c.recovery.Stored(c.ctx, tp)
		c.err = cmp.Or(c.err, err)
		c.cutLogs[tp] = &cutLog{Stored: *cmp.Or(stored, &commits.Stored{}), exists: stored != nil,
			markers: map[int64][]marker{}, read: map[int]bool{}}
	}
	return c.cutLogs[tp]
}

// End implements commits.Logs. Records that were removed are not lacking.
func (c *cutter) End(tp metadata.TopicPartition) (end int64, tiered bool) {
	l := c.log(tp)
	if !l.exists {
		return math.MaxInt64, false
	}
	end = max(manifest.TieredEnd(l.Live), l.LogStart, l.MinEnd)
	if p := c.shipped[tp]; p != nil {
		return max(end, p.End, p.log.leaders[0].LogStart), true
	}
	return end, len(l.Live) > 0
}

// HasMarker implements commits.Logs.
func (c *cutter) HasMarker(tp metadata.TopicPartition, producer, time int64) bool {
	l := c.load(tp, time)
	if l.next == nil && len(l.Live) > 0 {
		l.next = map[int64]commitlog.TxnEnd{}
		err := retry(c.ctx, func() error {
			last, err := segment.FetchBundle(c.ctx, c.segments, &l.Live[len(l.Live)-1])
			if err != nil {
				return err
			}
			for _, end := range last.TxnEnds {
				if end.MarkerTime >= 0 {
					l.next[end.ProducerID] = end
				}
			}
			return nil
		})
		if !isLost(err) {
			c.err = cmp.Or(c.err, err)
		}
	}
	return l.next[producer].MarkerTime == time ||
		slices.ContainsFunc(l.markers[producer], func(m marker) bool { return m.time == time })
}

// IsFinal implements commits.Logs.
func (c *cutter) IsFinal(tp metadata.TopicPartition, producer, time int64) bool {
	l := c.load(tp, time)
	return slices.ContainsFunc(l.markers[producer],
		func(m marker) bool { return m.commit && m.time >= time && !l.canAbort(m) })
}

// canAbort reports whether a commit can be taken back. Compaction has removed the values that those below the compacted
// offset have superseded.
func (l *cutLog) canAbort(m marker) bool {
	return m.offset >= l.CompactedOffset && (m.source < 0 || l.canReplace(m.source))
}

// canReplace reports whether a segment can be built again. In a copy, compaction may have relied on its commits.
func (l *cutLog) canReplace(i int) bool {
	row := &l.Live[i]
	return !row.IsOfCopy() && row.Shares == nil &&
		(row.BaseOffset <= l.LogStart || i > 0 && l.Live[i-1].EndOffset == row.BaseOffset)
}

// load finds the markers from a time on.
func (c *cutter) load(tp metadata.TopicPartition, since int64) *cutLog {
	l := c.log(tp)
	from := func(source int, position int64) func(record.Batch) error {
		l.read[source] = true
		return func(b record.Batch) error {
			if m, ok := markerOf(b); ok {
				id := b.ProducerID()
				l.markers[id] = append(l.markers[id],
					marker{source, position, b.BaseOffset(), b.MaxTimestamp(), m.Commit})
			}
			position += b.Size()
			return nil
		}
	}
	if p := c.shipped[tp]; p != nil && !l.read[-1] {
		for _, e := range p.extents {
			err := segment.ReadBatches(c.scratch.join([]extent{e}), "the scratch file", from(-1, e.position))
			c.err = cmp.Or(c.err, err)
		}
	}
	for i := range l.Live {
		if !l.read[i] && l.Live[i].MaxTimestamp >= since {
			err := retry(c.ctx, func() error { return segment.EachBatch(c.ctx, c.segments, &l.Live[i], from(i, 0)) })
			if !isLost(err) {
				c.err = cmp.Or(c.err, err)
			}
		}
	}
	return l
}

// CommitTimes reads a segment, and returns the timestamps of its commit markers in ms, by producer. Of a segment that
// is missing or damaged it returns those that it could read.
func (x *Index) CommitTimes(ctx context.Context, row *metadata.RemoteSegment) (map[int64][]int64, error) {
	times := map[int64][]int64{}
	_, err := x.EachMarker(ctx, row, func(producer, at int64, isCommit bool) {
		if isCommit {
			times[producer] = append(times[producer], at)
		}
	})
	return times, err
}

// EachMarker reads a segment, and calls f with each marker and its timestamp in ms. After a retry, f gets markers
// again. isWhole is false if the segment is missing or damaged.
func (x *Index) EachMarker(ctx context.Context, row *metadata.RemoteSegment,
	f func(producer, at int64, isCommit bool)) (isWhole bool, _ error) {
	err := retry(ctx, func() error {
		return segment.EachBatch(ctx, x.segments, row, func(b record.Batch) error {
			if m, isMarker := markerOf(b); isMarker {
				f(b.ProducerID(), b.MaxTimestamp(), m.Commit)
			}
			return nil
		})
	})
	if isLost(err) {
		return false, nil
	}
	return err == nil, err
}

func markerOf(b record.Batch) (m record.Marker, ok bool) {
	if b.Control() {
		m, ok, _ = record.ParseMarker(b) // a broken one is none
	}
	return m, ok
}

// abortMarker changes b if it is a commit from the time on that aborted has for its producer.
func abortMarker(b record.Batch, aborted map[int64]int64) {
	since, concerned := aborted[b.ProducerID()]
	if m, _ := markerOf(b); m.Commit && concerned && b.MaxTimestamp() >= since {
		m.Commit = false
		next := record.NewMarker(b.ProducerID(), b.ProducerEpoch(), m, b.MaxTimestamp())
		next.SetBaseOffset(b.BaseOffset())
		next.SetLeaderEpoch(b.LeaderEpoch())
		copy(b, next)
	}
}

// endsInSegment reports whether no tail follows the live segments of tp.
func (c *cutter) endsInSegment(tp metadata.TopicPartition) bool {
	return c.shipped[tp] == nil || len(c.shipped[tp].extents) == 0
}

// stateCommits adds to b the commits that have come after row was uploaded, and reports whether there are any. No
// segment follows that could state them.
func stateCommits(row *metadata.RemoteSegment, b *segment.Bundle,
	outcome func(producer, first int64) (commit, known bool)) (added bool) {
	undecided, _ := segment.WithoutOutcome(row, b) // a broken snapshot names none
	for _, t := range undecided {
		if commit, known := outcome(t.Producer, t.First); known && commit {
			b.TxnEnds = append(b.TxnEnds,
				commitlog.TxnEnd{ProducerID: t.Producer, FirstOffset: t.First, Commit: true, MarkerTime: -1})
			added = true
		}
	}
	return added
}

// abort changes the markers of one log, and the outcomes at its end. aborted is nil if it has no aborted commit.
func (c *cutter) abort(tp metadata.TopicPartition, aborted map[int64]int64,
	outcome func(producer, first int64) (commit, known bool), o Options) error {
	l, outdated := c.log(tp), map[int]bool{}
	b := record.NewMarker(0, 0, record.Marker{}, 0)
	for producer, since := range aborted {
		for _, m := range l.markers[producer] {
			if !m.commit || m.time < since {
				continue
			}
			c.recovery.NoteChange(tp, m.offset)
			outdated[m.source] = true
			if m.source >= 0 {
				continue
			}
			if _, err := c.scratch.file.ReadAt(b, m.position); err != nil {
				return err
			}
			abortMarker(b, aborted)
			if err := c.scratch.write(b, m.position); err != nil {
				return err
			}
		}
	}

	for i := range l.Live {
		if !l.canReplace(i) || !outdated[i] && i < len(l.Live)-1 {
			continue
		}
		err := retry(c.ctx, func() error {
			old, err := segment.FetchBundle(c.ctx, c.segments, &l.Live[i])
			if err != nil {
				return err
			}
			for k, end := range old.TxnEnds { // they count where a log ends
				if commit, known := outcome(end.ProducerID, end.FirstOffset); known && !commit && end.Commit &&
					aborted != nil && c.endsInSegment(tp) {
					old.TxnEnds[k].Commit, outdated[i] = false, true
				}
			}
			if i == len(l.Live)-1 && c.endsInSegment(tp) && stateCommits(&l.Live[i], old, outcome) {
				outdated[i] = true
			}
			if !outdated[i] {
				return nil
			}
			return c.replace(l, i, old, aborted, o)
		})
		if err != nil && (outdated[i] || !isLost(err)) {
			return fmt.Errorf("aborting transactions in %s: %w", segment.LogKey(&l.Live[i]), err)
		}
	}
	return nil
}

// replace builds a segment again, with aborts.
func (c *cutter) replace(l *cutLog, i int, old *segment.Bundle, aborted map[int64]int64, o Options) error {
	row := l.Live[i]
	before, err := c.stateBehind(c.ctx, l.Live[:i])
	if err = cmp.Or(err, c.scratch.open()); err != nil {
		return err
	}
	e := extent{position: c.scratch.size} // the next one overwrites it
	err = segment.EachBatch(c.ctx, c.segments, &row, func(b record.Batch) error {
		abortMarker(b, aborted)
		e.bytes += b.Size()
		return c.scratch.write(b, e.position+e.bytes-b.Size())
	})
	if err != nil {
		return err
	}
	log := c.scratch.join([]extent{e})
	x, err := commitlog.MakeIndexes(log, e.bytes, row.BaseOffset, before.Producers, indexInterval)
	if err != nil {
		return err
	}
	built, err := segment.Build(segment.Source{Log: log, Bundle: segment.Bundle{Topic: old.Topic, Index: x.Index,
		TimeIndex: x.TimeIndex, TxnIndex: x.TxnIndex, Producers: old.Producers, LeaderEpochs: old.LeaderEpochs,
		TxnEnds: old.TxnEnds, Undecided: old.Undecided, MayLackOpen: old.MayLackOpen,
		Segment: metadata.RemoteSegment{TopicPartition: row.TopicPartition, BaseOffset: row.BaseOffset,
			EndOffset: row.EndOffset, LogBytes: e.bytes, LeaderEpoch: row.LeaderEpoch, Uploader: metadata.NoBroker,
			CompactedTo: row.CompactedTo}}})
	if err == nil {
		err = o.replace(c.ctx, built, row.ID, l.LogStart)
	}
	if err == nil {
		c.recovery.Rewritten = append(c.recovery.Rewritten, built.Segment)
	}
	return err
}
