package tier

import (
	"context"
	"sync"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
)

// A Removed is what a broker knows of the removed records of one partition (upload/removed.go). It holds for
// one leader epoch. In a later one, the log may have lost its end and given the offsets out again.
type Removed struct {
	epoch int32
	Done  int64 // the bucket has the records below it, or this broker has given them up
	// rises has the latest values of done, the oldest first. A standby of Postgres may not know of
	// these uploads yet.
	rises []rise

	// The records below awaited have waited for their upload from the time since on.
	Awaited int64
	Since   time.Time

	// Ahead is since when removed records are uploaded ahead of a segment that clients can read.
	// It is zero if none waits for them.
	Ahead time.Time

	// The records below withheld were removed while their topic uploaded nothing (retention/withheld.go).
	// That outlasts the epoch: operators elect the replica with most of them, and then have them
	// uploaded at once.
	Withheld int64
}

// in returns what holds of r in a leader epoch.
func (r Removed) in(epoch int32) Removed {
	if r.epoch == epoch {
		return r
	}
	return Removed{epoch: epoch, Withheld: r.Withheld}
}

// A rise is a change of rescue.done.
type rise struct {
	from int64 // the value before
	at   time.Time
}

// Settled returns the value that done had lag before now.
func (r Removed) Settled(lag time.Duration, now time.Time) int64 {
	for _, rise := range r.rises {
		if now.Sub(rise.at) < lag {
			return rise.from
		}
	}
	return r.Done
}

// Removals has a rescue for each partition. A partition without an entry has the zero value.
type Removals struct {
	lag time.Duration // Config.StandbyLag

	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]Removed
	}
}

// Get returns the rescue of tp in a leader epoch.
func (rs *Removals) Get(tp metadata.TopicPartition, epoch int32) Removed {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.mu.byPartition[tp].in(epoch)
}

// Change calls f with the rescue of tp in a leader epoch, and returns the rescue as it is
// afterwards. That of another epoch is forgotten.
func (rs *Removals) Change(tp metadata.TopicPartition, epoch int32, f func(r *Removed)) Removed {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.mu.byPartition == nil {
		rs.mu.byPartition = map[metadata.TopicPartition]Removed{}
	}

	r := rs.mu.byPartition[tp].in(epoch)
	f(&r)
	rs.mu.byPartition[tp] = r
	return r
}

// Finish notes that no record below offset waits any longer.
func (rs *Removals) Finish(tp metadata.TopicPartition, epoch int32, offset int64) {
	rs.Change(tp, epoch, func(r *Removed) {
		if offset <= r.Done {
			return
		}

		now := time.Now()
		for len(r.rises) > 0 && now.Sub(r.rises[0].at) >= rs.lag {
			r.rises = r.rises[1:]
		}
		r.rises = append(r.rises, rise{r.Done, now})
		r.Done = offset
	})
}

// Await notes that the records below offset wait at the time now. The result tells of those that
// have waited longest.
func (rs *Removals) Await(tp metadata.TopicPartition, epoch int32, offset int64, now time.Time) Removed {
	return rs.Change(tp, epoch, func(r *Removed) {
		if r.Awaited <= r.Done {
			r.Awaited = offset
			r.Since = now
		}
	})
}

// NoteAhead notes whether removed records have just been uploaded ahead of a readable segment.
func (rs *Removals) NoteAhead(tp metadata.TopicPartition, epoch int32, ahead bool) {
	rs.Change(tp, epoch, func(r *Removed) {
		if !ahead {
			r.Ahead = time.Time{}
		} else if r.Ahead.IsZero() {
			r.Ahead = time.Now()
		}
	})
}

// Forget drops all that is known of tp.
func (rs *Removals) Forget(tp metadata.TopicPartition) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.mu.byPartition, tp)
}

// RetainOnly forgets every partition that is not wanted.
func (rs *Removals) RetainOnly(wanted func(metadata.TopicPartition) bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for tp := range rs.mu.byPartition {
		if !wanted(tp) {
			delete(rs.mu.byPartition, tp)
		}
	}
}

// RemovedSegments returns the sealed segments that have records from done on, and none from the log
// start on.
func RemovedSegments(local []commitlog.SegmentInfo, done, logStart int64) (removed []commitlog.SegmentInfo) {
	for _, s := range local {
		if s.Sealed && s.Bytes > 0 && done < s.EndOffset && s.EndOffset <= logStart {
			removed = append(removed, s)
		}
	}
	return removed
}

// UploadsRemoved returns true if removed records of a topic with these settings are still uploaded.
func (s *State) UploadsRemoved(c *config.Topic) bool {
	return s.Config.Bucket != nil && c.RemoteStorage && !c.RemoteCopyDisabled && s.Config.Undelete() > 0 ||
		s.CopiesRemoved(c)
}

// CopiesRemoved returns true if removed records of a topic with these settings are still added to
// its copy. Nothing is added before the upgrade that copies need.
func (s *State) CopiesRemoved(c *config.Topic) bool {
	if s.Config.Bucket == nil || !c.RemoteCopy || c.RemoteCopyDisabled || s.Config.Undelete() <= 0 {
		return false
	}
	return s.CheckLevel() == nil
}

// LearnUploadsOf notes which records below logStart the bucket has. Segments above it may be of
// another history, which the leader has yet to replace.
func (s *State) LearnUploadsOf(ctx context.Context, tp metadata.TopicPartition, epoch int32, logStart int64) error {
	end, err := s.Store.UploadedEnd(ctx, tp)
	if err == nil {
		s.Removed.Finish(tp, epoch, min(end, logStart))
	}
	return err
}

// GiveUpRemoved lets the removed records of tp below end leave the disk without an upload.
func (s *State) GiveUpRemoved(tp metadata.TopicPartition, epoch int32, end int64, reason string) {
	s.Removed.Finish(tp, epoch, end)
	s.WarnGivenUp(tp, end, reason)
}

// WarnGivenUp logs that the removed records of tp below end leave the disk without an upload.
func (s *State) WarnGivenUp(tp metadata.TopicPartition, end int64, reason string) {
	s.Log.Warn("removed records leave the disk before their upload", "topic", s.TopicName(tp), "partition",
		tp.Partition,
		"end_offset", end, "reason", reason, "hint", "they cannot be restored, unless another broker uploads them")
}
