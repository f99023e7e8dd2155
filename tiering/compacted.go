package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
)

// The brokers' disks keep a compacted log as a whole: compaction works there, and consumers read
// there. The bucket has a copy for replicas that have lost their disks.
//
// A consumer that reads the copy from its beginning has to find the last value of each key below
// its end, and no value that was deleted. Each replica compacts for itself, and a compacted segment
// lacks records in favour of later ones, and tombstones whose time has passed. Beside segments of
// another replica, or of another moment, it could leave out a key, or bring back a value that a
// tombstone has removed. So the copy changes in two ways only:
//
//  1. A segment that has every record of its offsets is added at the end. It takes nothing from the
//     copy, and has all that happened since. Compaction leaves a new segment alone for a while, so
//     that this is what mostly happens.
//  2. All segments that the leader has at one moment take the place of the live ones, in one
//     transaction. They reach at least as far as compaction has looked for later records.
//
// If a log does not begin where the copy does, the older segments of the copy stay. That is safe as
// well, because such a log keeps its tombstones (commitlog.Log.Clean).

// copyAge is how long what compaction has removed from the log may stay in the copy.
const copyAge = 24 * time.Hour

// errCompacted says that a segment lacks records, so that it cannot be added to a copy.
var errCompacted = errors.New("compaction was faster than the upload")

// isCopy reports whether some of rows were uploaded as a copy. Those that begin below offset from
// do not count: the log has only what follows.
func isCopy(rows []metadata.RemoteSegment, from int64) bool {
	return slices.ContainsFunc(rows, func(r metadata.RemoteSegment) bool {
		return r.Reason == metadata.CopyOfCompacted && r.BaseOffset >= from
	})
}

// copyTimes remembers when the copies of compacted logs were made anew.
type copyTimes struct {
	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]copyTime
	}
}

type copyTime struct {
	since    time.Time // when this broker first looked at the copy
	replaced time.Time // by this broker; zero: it has not
	told     bool      // that the disk has no room for what only the bucket has
}

// get returns the times of a copy. The first call for it is when this broker first looked.
func (c *copyTimes) get(tp metadata.TopicPartition, now time.Time) copyTime {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.mu.byPartition[tp]
	if !ok {
		t.since = now
		if c.mu.byPartition == nil {
			c.mu.byPartition = map[metadata.TopicPartition]copyTime{}
		}
		c.mu.byPartition[tp] = t
	}
	return t
}

func (c *copyTimes) replaced(tp metadata.TopicPartition, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.byPartition[tp] = copyTime{since: now, replaced: now}
}

// tellOnce returns true the first time.
func (c *copyTimes) tellOnce(tp metadata.TopicPartition) bool {
	t := c.get(tp, time.Now())
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !t.told
	t.told = true
	c.mu.byPartition[tp] = t
	return first
}

// retainOnly forgets every partition that is not wanted.
func (c *copyTimes) retainOnly(wanted func(metadata.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.mu.byPartition {
		if !wanted(tp) {
			delete(c.mu.byPartition, tp)
		}
	}
}

// outgrown reports whether the copy is to be made anew because the log has become smaller. At half
// the size that is at once: so at most as many bytes are uploaded again as were uploaded before.
// Otherwise it is copyAge after the copy was made, or this broker began to lead.
func outgrown(rows []metadata.RemoteSegment, local []commitlog.SegmentInfo, age time.Duration) bool {
	// Another leader may have sealed elsewhere. So only what ends below a local segment's end
	// counts, and the copy seems smaller than it is, not larger.
	var inLog, inCopy, end int64
	for _, s := range local {
		if s.Sealed && s.EndOffset <= tieredEnd(rows) {
			inLog += s.Bytes
			end = s.EndOffset
		}
	}
	for i := range rows {
		if rows[i].EndOffset <= end {
			inCopy += rows[i].LogBytes
		}
	}
	return inCopy > inLog && (inCopy >= 2*inLog || age > copyAge)
}

// copyPause is how long a log of that size is not uploaded again as a whole. A large one waits for
// longest, and a small one for as much less as it is smaller.
func copyPause(bytes int64, longest time.Duration) time.Duration {
	return time.Duration(float64(longest) * min(1, float64(bytes)/replica.SmallLog))
}

// updateCopy takes the next step to bring the copy of p's log up to date. rows are the live
// segments. differs says that the bucket has records of another history than the log's. again is
// false if there is nothing more to do for now.
func (m *Manager) updateCopy(ctx context.Context, p *replica.Partition, epoch int32, rows []metadata.RemoteSegment,
	differs bool) (again bool, err error) {
	cfg := p.Config()
	if cfg.RemoteCopyDisabled {
		return false, nil
	}
	o := p.Offsets()
	l := p.Log()

	// The log has lost its end. What is left does not reach as far as the copy, which has to go
	// first.
	if differs && o.End < tieredEnd(rows) {
		return true, m.disown(ctx, p, epoch, rows, o.LocalStart)
	}

	now := time.Now()
	times := m.copies.get(p.Key(), now)
	wrong := differs || !cfg.RemoteCopy // then the topic is not compacted any more: see coverage.copied
	large := o.LocalStart <= o.LogStart && outgrown(rows, l.Segments(), now.Sub(times.since))

	// What compaction has looked at most likely lacks records.
	if !wrong && !large && l.Compacted() <= max(tieredEnd(rows), o.LogStart) {
		again, err = m.uploadNext(ctx, p, epoch, rows, true)
		if !errors.Is(err, errCompacted) {
			return again, err
		}
	}

	// A log that is compacted all the time is not uploaded all the time.
	if !wrong && now.Sub(times.replaced) < copyPause(l.Size(), config.Milliseconds(cfg.UploadMaxAgeMs)) {
		return false, nil
	}
	return m.replaceCopy(ctx, p, epoch, rows)
}

// A copyPlan says which segments take the place of which.
type copyPlan struct {
	before []metadata.RemoteSegment // live segments that stay: only the bucket has their records
	old    []metadata.RemoteSegment // live segments that the new ones replace
	by     []commitlog.SegmentInfo
	from   int64 // offset in the first one of by from which on it is uploaded
	end    int64 // how far by has to reach: to the end of the copy, and as far as compaction has looked
}

// planCopy plans the replacement of rows by a log's sealed segments below its last stable offset.
func planCopy(rows []metadata.RemoteSegment, local []commitlog.SegmentInfo, o replica.Offsets,
	compacted int64) copyPlan {
	plan := copyPlan{old: rows, from: local[0].BaseOffset, end: max(tieredEnd(rows), compacted)}

	// The new segments begin where one begins of which the log has all.
	if o.LocalStart > o.LogStart {
		i := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return r.BaseOffset >= o.LocalStart })
		if i < 0 {
			i = len(rows)
			plan.from = max(plan.from, tieredEnd(rows))
		} else {
			plan.from = rows[i].BaseOffset
		}
		plan.before = rows[:i]
		plan.old = rows[i:]
	}

	for _, s := range local {
		if !s.Sealed || s.EndOffset > o.LastStable {
			break
		}
		if s.EndOffset > max(plan.from, o.LogStart) {
			plan.by = append(plan.by, s)
		}
	}
	return plan
}

// ready reports whether the log has sealed all that the plan needs.
func (p copyPlan) ready() bool { return len(p.by) > 0 && p.by[len(p.by)-1].EndOffset >= p.end }

// replaceCopy puts the log as it is now in the place of its copy. done is false if that has to
// wait.
func (m *Manager) replaceCopy(ctx context.Context, p *replica.Partition, epoch int32,
	rows []metadata.RemoteSegment) (done bool, err error) {
	release, ok := p.Log().HoldCompaction()
	if !ok { // it is under way: the next pass finds its result
		return false, nil
	}
	defer release()

	// Another leader may have sealed its log further than this one.
	local := p.Log().Segments()
	if active := local[len(local)-1]; active.BaseOffset < tieredEnd(rows) {
		if err := p.RollIfDue(time.Now(), 0); err != nil {
			return false, fmt.Errorf("sealing what the bucket has: %w", err)
		}
		local = p.Log().Segments()
	}

	plan := planCopy(rows, local, p.Offsets(), p.Log().Compacted())
	if !plan.ready() {
		return false, nil
	}
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	started := time.Now()
	by, same, err := m.sendCopy(ctx, p, epoch, plan)
	if err != nil {
		return false, err
	}

	var old []uuid.UUID
	for i := range plan.old {
		if !slices.Contains(same, plan.old[i].ID) {
			old = append(old, plan.old[i].ID)
		}
	}

	// Whatever the outcome is, the live segments are looked up again.
	defer m.catalog.forget(p.Key())
	err = m.cfg.Manifest.ReplaceSegments(ctx, p.Key(), m.cfg.Self, epoch, old, by, "replaced by the compacted log")
	if err != nil {
		return false, fmt.Errorf("replacing the copy of a compacted log: %w", err)
	}

	m.copies.replaced(p.Key(), time.Now())
	m.log.Info("the bucket has a new copy of a compacted log", "topic", p.Topic(), "partition", p.Key().Partition,
		"end_offset", by[len(by)-1].EndOffset, "segments", len(by), "took", time.Since(started))
	return true, nil
}

// sendCopy stores the segments of a plan, and returns the rows for them. What the bucket has
// already is not uploaded again, except for the last segment: its bundle lists all of them, from
// which a restore knows that they are complete. same are the live segments that stay.
//
// REQUIRES: the log is not compacted meanwhile.
func (m *Manager) sendCopy(ctx context.Context, p *replica.Partition, epoch int32,
	plan copyPlan) (by []metadata.RemoteSegment, same []uuid.UUID, err error) {
	defer func() {
		if err == nil {
			return
		}
		for i := range by {
			m.discard(ctx, &by[i])
		}
	}()

	var all []uuid.UUID
	for i := range plan.before {
		all = append(all, plan.before[i].ID)
	}

	for n, s := range plan.by {
		last := n == len(plan.by)-1
		u, err := m.openUpload(p, epoch, segmentPart{s.BaseOffset, max(s.BaseOffset, plan.from)})
		if err != nil {
			return by, nil, err
		}

		// Once the topic is not compacted any more, the new segments are no copy but its history.
		if p.Config().RemoteCopy {
			u.row.Reason = metadata.CopyOfCompacted
		}
		if i := slices.IndexFunc(plan.old, u.sameAs); i >= 0 && !last {
			u.sealed.Release()
			same = append(same, plan.old[i].ID)
			all = append(all, plan.old[i].ID)
			continue
		}

		all = append(all, u.row.ID)
		u.copy = []uuid.UUID{}
		if last {
			u.copy = all
		}

		err = m.send(ctx, p, u)
		u.sealed.Release()
		if err != nil {
			return by, nil, fmt.Errorf("uploading [%d, %d): %w", u.row.BaseOffset, u.row.EndOffset, err)
		}
		by = append(by, u.row)
		m.metrics.uploaded(u.row, time.Since(u.started))
	}
	return by, same, nil
}

// sameAs reports whether a live segment has the same bytes, and counts as the same.
func (u *upload) sameAs(row metadata.RemoteSegment) bool {
	return row.BaseOffset == u.row.BaseOffset && row.EndOffset == u.row.EndOffset && row.LogBytes == u.row.LogBytes &&
		row.LogCRC32C == u.row.LogCRC32C && row.Reason == u.row.Reason
}
