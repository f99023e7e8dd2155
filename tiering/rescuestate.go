package tiering

import (
	"sync"
	"time"

	"varve/metadata"
)

// A rescue is what a broker knows of the removed records of one partition (rescue.go). It holds for
// one leader epoch. In a later one, the log may have lost its end and given the offsets out again.
type rescue struct {
	epoch int32
	done  int64 // the bucket has the records below it, or this broker has given them up
	// rises has the latest values of done, the oldest first. A standby of Postgres may not know of
	// these uploads yet.
	rises []rise

	// The records below awaited have waited for their upload from the time since on.
	awaited int64
	since   time.Time

	// ahead is since when removed records are uploaded ahead of a segment that clients can read.
	// It is zero if none waits for them.
	ahead time.Time

	// The records below withheld were removed while their topic uploaded nothing (withheld.go).
	// That outlasts the epoch: operators elect the replica with most of them, and then have them
	// uploaded at once.
	withheld int64
}

// in returns what holds of r in a leader epoch.
func (r rescue) in(epoch int32) rescue {
	if r.epoch == epoch {
		return r
	}
	return rescue{epoch: epoch, withheld: r.withheld}
}

// A rise is a change of rescue.done.
type rise struct {
	from int64 // the value before
	at   time.Time
}

// settled returns the value that done had lag before now.
func (r rescue) settled(lag time.Duration, now time.Time) int64 {
	for _, rise := range r.rises {
		if now.Sub(rise.at) < lag {
			return rise.from
		}
	}
	return r.done
}

// rescues has a rescue for each partition. A partition without an entry has the zero value.
type rescues struct {
	lag time.Duration // Config.StandbyLag

	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]rescue
	}
}

// get returns the rescue of tp in a leader epoch.
func (rs *rescues) get(tp metadata.TopicPartition, epoch int32) rescue {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.mu.byPartition[tp].in(epoch)
}

// change calls f with the rescue of tp in a leader epoch, and returns the rescue as it is
// afterwards. That of another epoch is forgotten.
func (rs *rescues) change(tp metadata.TopicPartition, epoch int32, f func(r *rescue)) rescue {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.mu.byPartition == nil {
		rs.mu.byPartition = map[metadata.TopicPartition]rescue{}
	}

	r := rs.mu.byPartition[tp].in(epoch)
	f(&r)
	rs.mu.byPartition[tp] = r
	return r
}

// finish notes that no record below offset waits any longer.
func (rs *rescues) finish(tp metadata.TopicPartition, epoch int32, offset int64) {
	rs.change(tp, epoch, func(r *rescue) {
		if offset <= r.done {
			return
		}

		now := time.Now()
		for len(r.rises) > 0 && now.Sub(r.rises[0].at) >= rs.lag {
			r.rises = r.rises[1:]
		}
		r.rises = append(r.rises, rise{r.done, now})
		r.done = offset
	})
}

// await notes that the records below offset wait at the time now. The result tells of those that
// have waited longest.
func (rs *rescues) await(tp metadata.TopicPartition, epoch int32, offset int64, now time.Time) rescue {
	return rs.change(tp, epoch, func(r *rescue) {
		if r.awaited <= r.done {
			r.awaited = offset
			r.since = now
		}
	})
}

// noteAhead notes whether removed records have just been uploaded ahead of a readable segment.
func (rs *rescues) noteAhead(tp metadata.TopicPartition, epoch int32, ahead bool) {
	rs.change(tp, epoch, func(r *rescue) {
		if !ahead {
			r.ahead = time.Time{}
		} else if r.ahead.IsZero() {
			r.ahead = time.Now()
		}
	})
}

// forget drops all that is known of tp.
func (rs *rescues) forget(tp metadata.TopicPartition) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.mu.byPartition, tp)
}

// retainOnly forgets every partition that is not wanted.
func (rs *rescues) retainOnly(wanted func(metadata.TopicPartition) bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for tp := range rs.mu.byPartition {
		if !wanted(tp) {
			delete(rs.mu.byPartition, tp)
		}
	}
}
