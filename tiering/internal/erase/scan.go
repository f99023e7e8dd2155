package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	scanPage = 15 * maxRun // segments; their keys fill two responses of a listing
	// timeSlice is for how long an erasure begins reads in a partition while another one waits for it.
	timeSlice = time.Minute
)

// A scan is one pass of a leader over a partition's objects, a page at a time.
type scan struct {
	*erasureJob
	p     tier.Partition
	epoch int32

	own         *checkpoint
	checkpoints []*checkpoint            // own, and those of the topic's other erasures, which share the reads
	page        []metadata.RemoteSegment // live, or their replacements
	unread      []metadata.RemoteSegment
	unknown     []metadata.RemoteSegment // listed, but without a row
	obstacle    error                    // an object that has to wait does not hold up the others

	readSince, savedAt time.Time
}

// EraseBucket goes through all objects of a partition that is led here. It deletes none: it dooms
// those that have the keys, and the sweeper deletes them after its grace. Until then readers finish
// with them, and a standby of Postgres and the next backup hear of the new ones.
//
// late is the newest upload that may still bring the keys, or nil.
//
// REQUIRES: the partition's lock.
func (j *erasureJob) EraseBucket(ctx context.Context, p tier.Partition,
	erasure commitlog.Erasure) (late *metadata.RemoteSegment, err error) {
	if j.state.Config.Bucket == nil || erasure.End == 0 {
		return nil, nil
	}
	if !j.state.Ownership.Confirm(ctx) {
		return nil, errors.New("the bucket belongs to another cluster now")
	}
	s := &scan{erasureJob: j, p: p, epoch: p.LeaderEpoch(), savedAt: time.Now()}
	verified, err := s.loadCheckpoints(ctx, erasure)
	if err != nil {
		return nil, err
	}
	if s.unread, err = j.store.UnreadSegments(ctx, p.Key()); err != nil {
		return nil, err
	}
	if !verified {
		err = s.eraseLive(ctx)
	}
	if err == nil {
		err = s.eraseRows(ctx, s.unread)
	}
	for i := range s.unread {
		if j.mayBringKeys(&s.unread[i], erasure) {
			late = laterUpload(late, new(s.unread[i]))
		} else if s.own.objects[s.unread[i].ID].skipped {
			s.own.skippedUnread++
		}
	}
	if err = cmp.Or(err, s.save(ctx)); err != nil {
		return nil, err
	}
	for i := range s.unknown {
		s.obstacle = cmp.Or(s.obstacle, j.checkUnknown(ctx, &s.unknown[i], erasure))
	}
	return late, cmp.Or(s.obstacle, s.forgetDeleted(ctx))
}

// loadCheckpoints returns verified if the live segments need no further scan.
func (s *scan) loadCheckpoints(ctx context.Context, erasure commitlog.Erasure) (verified bool, err error) {
	tp := s.p.Key()
	s.own = &checkpoint{id: s.ID, dryRun: s.DryRun, erasure: erasure, objects: s.part(tp.Partition).objects}
	s.checkpoints = []*checkpoint{s.own}
	if s.unsupported.checkpoints {
		return false, nil
	}

	jobs, open := s.all.snapshot()
	for _, e := range open {
		other := jobs[e.ID]
		if e.ID == s.ID || e.Topic != tp.TopicID || other == nil {
			continue
		}
		for _, part := range e.Partitions {
			if part.Partition == tp.Partition && part.End > 0 {
				s.checkpoints = append(s.checkpoints, &checkpoint{id: e.ID, dryRun: e.DryRun,
					erasure: other.erasureOf(part), objects: other.part(tp.Partition).objects})
			}
		}
	}
	for _, c := range s.checkpoints {
		data, isVerified, err := s.store.ErasureCheckpoint(ctx, c.id, tp.Partition)
		if err != nil {
			return false, err
		}
		c.resume(data)
		verified = verified || c == s.own && isVerified
	}
	return verified, nil
}

// save stores the checkpoints, also while the broker stops.
func (s *scan) save(ctx context.Context) (err error) {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), erasureTimeout)
		defer cancel()
	}
	for _, c := range s.checkpoints {
		if err == nil {
			err = c.save(ctx, s.store, s.p.Key().Partition, s.page)
		}
	}
	s.savedAt = time.Now()
	return err
}

// eraseLive goes through the live segments, and collects the unknown objects.
func (s *scan) eraseLive(ctx context.Context) error {
	tp := s.p.Key()
	if err := s.markUnshared(ctx, tp, s.unread); err != nil {
		return err
	}
	for from, to := int64(0), int64(0); from < s.own.erasure.End; from = to {
		rows, err := s.state.Config.Manifest.LiveSegments(ctx, tp, from, scanPage+maxRun)
		if err != nil {
			return err
		}
		page := rows
		if to = math.MaxInt64; len(rows) == scanPage+maxRun {
			page, to = rows[:scanPage], rows[scanPage-1].EndOffset
			s.part(tp.Partition).pages++
		}

		// A second round always follows the first, and would have to list everything again.
		if s.Round != 1 || s.DryRun {
			if err := s.listUnknown(ctx, page, from, min(to, s.own.erasure.End)); err != nil {
				return err
			}
		}
		for _, c := range s.checkpoints {
			c.enter(rows, len(page))
		}
		s.page = page
		err = s.eraseRows(ctx, page)
		s.page = nil
		for _, c := range s.checkpoints {
			if !s.unsupported.checkpoints {
				c.leave(page)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// listUnknown notes the objects that begin in [from, to), and are neither in page nor unread. These include segments
// whose state has changed between the two queries.
func (s *scan) listUnknown(ctx context.Context, page []metadata.RemoteSegment, from, to int64) error {
	listed := map[uuid.UUID]metadata.RemoteSegment{}
	prefix := segment.PartitionPrefix(s.p.Key())
	err := s.state.Config.Bucket.List(ctx, prefix, fmt.Sprintf("%s%020d", prefix, from),
		func(o objstore.ObjectInfo) bool {
			seg, _, ok := segment.ParseKey(o.Key)
			if ok && seg.BaseOffset < to {
				listed[seg.ID] = seg
			}
			return !ok || seg.BaseOffset < to
		})
	for _, id := range append(manifest.IDsOf(page), manifest.IDsOf(s.unread)...) {
		delete(listed, id)
	}
	s.unknown = slices.AppendSeq(s.unknown, maps.Values(listed))
	return err
}

// A pendingRead is a segment that is read ahead.
type pendingRead struct {
	row    *metadata.RemoteSegment
	others []*checkpoint     // for which it is searched, too
	result chan searchResult // nil: it was read before
}

// eraseRows reads rows in parallel, and deals with them in order.
func (s *scan) eraseRows(ctx context.Context, rows []metadata.RemoteSegment) (interrupted error) {
	reading, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()

	for queue := []pendingRead{}; ; queue = queue[1:] {
		for ; len(rows) > 0 && len(queue) < maxReaders && interrupted == nil; rows = rows[1:] {
			switch row := &rows[0]; {
			case row.BaseOffset >= s.own.erasure.End || s.own.isDone(row.ID):
			case s.mustYield():
				interrupted = errYield
			default:
				queue = append(queue, s.beginRead(reading, &readers, row))
			}
		}
		if len(queue) == 0 {
			return interrupted
		}

		err := s.finishRead(ctx, queue[0])
		if err != nil && !segment.SaysDamaged(err) {
			return err
		}
		s.obstacle = cmp.Or(s.obstacle, err)
		if time.Since(s.savedAt) >= checkpointInterval {
			_ = s.save(ctx) // a failure only costs reads after a restart
		}
	}
}

func (s *scan) mustYield() bool {
	return s.closed.Err() != nil || s.p.LeaderEpoch() != s.epoch || !s.readSince.IsZero() &&
		time.Since(s.readSince) >= timeSlice && s.all.lock(s.Topic, s.p.Key().Partition).Contended()
}

func (s *scan) beginRead(ctx context.Context, readers *sync.WaitGroup, row *metadata.RemoteSegment) pendingRead {
	r := pendingRead{row: row}
	if _, known := s.own.objects[row.ID]; known {
		return r
	}
	erasures := []commitlog.Erasure{s.own.erasure}
	for _, c := range s.checkpoints[1:] {
		if _, known := c.objects[row.ID]; !known && row.BaseOffset < c.erasure.End {
			r.others, erasures = append(r.others, c), append(erasures, c.erasure)
		}
	}
	useFilter := s.p.Config().KeyFilters && !s.fullScan && len(s.hashes) > 0
	r.result, s.readSince = make(chan searchResult, 1), cmp.Or(s.readSince, time.Now())
	readers.Go(func() { r.result <- s.search(ctx, row, useFilter, erasures...) })
	return r
}

// finishRead notes the result of a read, and rewrites or dooms the segment if it has the keys. Other erasures learn
// only what is clean for them.
func (s *scan) finishRead(ctx context.Context, r pendingRead) error {
	s.showProgress(ctx, "partition %d: it is at offset %d of %d in the bucket", s.p.Key().Partition, r.row.BaseOffset,
		s.own.erasure.End)
	if r.result != nil {
		result := <-r.result
		for i, c := range r.others {
			if result.err == nil && !result.skipped && result.hits[i+1].Records == 0 {
				c.objects[r.row.ID] = inspection{}
			}
		}
		if holds, err := s.noteResult(ctx, r.row, result); err != nil || !holds {
			return err
		}
	}

	by, err := s.eraseHolder(ctx, s.p, s.epoch, r.row, s.own.erasure)
	if by == uuid.Nil {
		return err
	}
	for _, c := range s.checkpoints[1:] {
		if c.isDone(r.row.ID) { // the replacement has no other records
			c.objects[by] = c.objects[r.row.ID]
		}
	}
	r.row.ID, r.row.Shares = by, nil
	return err
}

// forgetDeleted drops what the job knows of deleted objects, for a key may be in every segment.
func (s *scan) forgetDeleted(ctx context.Context) error {
	part := s.part(s.p.Key().Partition)
	if len(part.objects) <= 2*maxRun {
		return nil
	}
	kept := map[uuid.UUID]inspection{} // a map never shrinks
	for ids := range slices.Chunk(slices.Collect(maps.Keys(part.objects)), scanPage) {
		named, err := s.store.NamedSegments(ctx, ids)
		if err != nil {
			return err
		}
		for id := range named {
			kept[id] = part.objects[id]
		}
	}
	for _, id := range manifest.IDsOf(s.unknown) {
		if found, known := part.objects[id]; known {
			kept[id] = found
		}
	}
	part.objects = kept
	return nil
}
