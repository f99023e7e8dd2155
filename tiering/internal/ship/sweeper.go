package ship

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/bucket/objstore"
	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/metadata"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

const (
	// trimAge is from what age on an object is replaced by one with only the slices that are needed:
	// twice the default of varve.upload.max.age.ms.
	trimAge = 2 * time.Hour
	// maxPins is how many needed slices the sweeper remembers of an object. It reads the directory
	// again only when none of them is needed any more.
	maxPins = 8
	// readBatch is how many directories are in memory at a time.
	readBatch = 16
)

// A verdict is what the sweeper remembers of an object.
type verdict struct {
	written time.Time
	version int64 // of the metadata
	opening bool  // it has an opening slice

	pins []tail.Slice // none: the object is garbage
	// keep has the partitions whose slices are needed, if the object is to be trimmed.
	keep map[metadata.TopicPartition]bool
	// at is when it was judged by Postgres's clock, and localAt by this machine's.
	at, localAt time.Time
}

// A Sweeper deletes the tail objects of all streams. It goes by the listing, so dead brokers and late
// PUTs are no special cases. It is not safe for concurrent use.
type Sweeper struct {
	*tier.State
	verdicts    map[tail.Key]*verdict
	newest      map[metadata.TopicPartition]tail.Slice
	regressions int
}

// NewSweeper returns a Sweeper that works while its broker is the controller.
func NewSweeper(s *tier.State) *Sweeper { return &Sweeper{State: s} }

// Sweep deletes and trims what has been garbage for long enough.
func (s *Sweeper) Sweep(ctx context.Context) error {
	im := s.Config.Image()
	if s.Config.IsController != nil && !s.Config.IsController() {
		s.verdicts, s.newest = nil, nil
		return nil
	}
	if err := s.GC.Check(inventory.Tails); err != nil {
		return err
	}
	if s.verdicts == nil || im.Regressions != s.regressions { // Postgres may have lost segments
		s.verdicts, s.newest = map[tail.Key]*verdict{}, map[metadata.TopicPartition]tail.Slice{}
		s.regressions = im.Regressions
	}
	maps.DeleteFunc(s.newest, func(tp metadata.TopicPartition, _ tail.Slice) bool { return im.Partition(tp) == nil })

	listed, err := tail.List(ctx, s.Config.Bucket)
	if err != nil {
		return err
	}
	due, err := s.dueForReading(ctx, listed)
	if err != nil {
		return err
	}
	var unread error
	for batch := range slices.Chunk(due, readBatch) {
		objects, failed := s.read(ctx, batch)
		if failed != nil {
			unread = failed
			if !slices.ContainsFunc(objects, func(o *tail.Object) bool { return o != nil }) {
				break
			}
		}
		if err := s.judge(ctx, batch, objects); err != nil {
			return err
		}
	}
	return cmp.Or(unread, s.remove(ctx, listed))
}

// dueForReading returns the objects that are new, or may have become garbage. It forgets those that
// are gone.
func (s *Sweeper) dueForReading(ctx context.Context, listed []tail.Info) (due []tail.Info, err error) {
	known := s.verdicts
	s.verdicts = make(map[tail.Key]*verdict, len(listed))
	var pins [][]tail.Slice
	for _, at := range listed {
		if v := known[at.Key]; v != nil {
			s.verdicts[at.Key] = v
			pins = append(pins, v.pins)
		}
	}
	f, err := s.factsOf(ctx, pins)
	if err != nil {
		return nil, err
	}

	now, mayRebuild := s.Now(), f.mayRebuild()
	for _, at := range listed {
		v := s.verdicts[at.Key]
		switch {
		case v == nil && at.Incarnation != s.Config.Owner.Restore:
			if !mayRebuild { // the restore has made segments of it, or the leaders have shipped it again
				s.expire(at)
			}
		case v == nil:
			due = append(due, at)
		case len(v.pins) > 0:
			age := now.Sub(v.written)
			pinned := slices.ContainsFunc(v.pins, func(pin tail.Slice) bool { return f.needs(&pin, age) })
			if !pinned || v.keep == nil && age >= max(trimAge, 2*v.at.Sub(v.written)) {
				due = append(due, at)
			}
		}
	}
	return due, nil
}

// expire takes an object that is of no use to this cluster for garbage, once operators have had time
// to look at it.
func (s *Sweeper) expire(at tail.Info) {
	if now := s.Now(); now.Sub(at.Modified) >= max(s.Config.Undelete(), trimAge) {
		s.verdicts[at.Key] = &verdict{at: now, localAt: time.Now()}
	}
}

// read returns the directories of a batch, and nil for those that cannot be judged now.
func (s *Sweeper) read(ctx context.Context, batch []tail.Info) (objects []*tail.Object, failed error) {
	objects = make([]*tail.Object, len(batch))
	errs := make([]error, len(batch))
	var group errgroup.Group
	for i, at := range batch {
		group.Go(func() error {
			objects[i], errs[i] = tail.ReadDirectory(ctx, s.Config.Bucket, at)
			return nil
		})
	}
	_ = group.Wait()

	for i, err := range errs {
		switch {
		case errors.Is(err, tail.ErrDamaged):
			s.expire(batch[i])
		case err == nil && objects[i].Cluster != s.Config.ClusterID:
			objects[i] = nil // like another cluster's segments, it is the operator's to delete
		case err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, tail.ErrNewerFormat):
			failed = err
		}
	}
	return objects, failed
}

// judge notes a verdict for each object that is not nil.
func (s *Sweeper) judge(ctx context.Context, batch []tail.Info, objects []*tail.Object) error {
	var all [][]tail.Slice
	for _, o := range objects {
		if o == nil {
			continue
		}
		all = append(all, o.Slices)
		for _, slice := range o.Slices {
			if slice.LeaderEpoch > s.newest[slice.Key()].LeaderEpoch {
				s.newest[slice.Key()] = slice
			}
		}
	}
	f, err := s.factsOf(ctx, all)
	now := s.Now()
	if err != nil || now.IsZero() {
		return err
	}
	for i, o := range objects {
		if o != nil && o.MetadataVersion <= f.image.Version { // else its topics may be too new to be known
			s.verdicts[batch[i].Key] = verdictOf(o, f, now)
		}
	}
	return nil
}

func verdictOf(o *tail.Object, f *facts, now time.Time) *verdict {
	v := &verdict{written: o.Written, version: o.MetadataVersion, at: now, localAt: time.Now()}
	age, hasGarbage := now.Sub(o.Written), false
	keep := map[metadata.TopicPartition]bool{}

	// Neighbors tend to be uploaded together, so the pins are a random sample.
	for _, i := range rand.Perm(len(o.Slices)) {
		slice := &o.Slices[i]
		v.opening = v.opening || slice.Opening
		if !f.needs(slice, age) {
			hasGarbage = hasGarbage || slice.Bytes > 0
			continue
		}
		keep[slice.Key()] = true
		if len(v.pins) < maxPins {
			v.pins = append(v.pins, *slice)
		}
	}
	if hasGarbage && age >= trimAge && len(keep) > 0 {
		v.keep = keep
	}
	return v
}

// factsOf asks Postgres, by one query, what it takes to judge some slices.
func (s *Sweeper) factsOf(ctx context.Context, lists [][]tail.Slice) (*facts, error) {
	f := &facts{image: s.Config.Image(), undelete: s.Config.Undelete(), newest: s.newest,
		segments: map[metadata.TopicPartition][]metadata.RemoteSegment{},
		isTiered: func(t *metadata.Topic) bool { return s.Config.InBucket == nil || s.Config.InBucket(t) }}
	from := map[metadata.TopicPartition]int64{}
	for _, list := range lists {
		for _, slice := range list {
			if lowest, ok := from[slice.Key()]; slice.Bytes > 0 && (!ok || slice.BaseOffset < lowest) {
				from[slice.Key()] = slice.BaseOffset
			}
		}
	}
	if len(from) == 0 {
		return f, nil
	}
	rows, err := s.Store.SegmentsAbove(ctx, from)
	for _, row := range rows {
		f.segments[row.TopicPartition] = append(f.segments[row.TopicPartition], row)
	}
	return f, err
}

// isSettled reports whether a standby of Postgres and a backup know what has led to a verdict.
func (s *Sweeper) isSettled(v *verdict) bool {
	return v != nil && s.GC.IsDue(inventory.Tails, gc.Garbage{Since: v.at}) &&
		(s.Config.BackedUp == nil || s.Config.BackedUp().After(v.localAt))
}

// remove deletes and trims the objects whose verdicts are settled.
func (s *Sweeper) remove(ctx context.Context, listed []tail.Info) (failed error) {
	if s.GC.Check(inventory.Tails) != nil || s.Config.Image().Regressions != s.regressions {
		return nil
	}

	// An opening slice outlives the slices that it may cut off. These are trimmed in time.
	oldest := int64(math.MaxInt64)
	for _, v := range s.verdicts {
		if len(v.pins) > 0 {
			oldest = min(oldest, v.version)
		}
	}
	var garbage, trimmed []gc.Garbage
	var trims []tail.Info
	for _, at := range listed {
		switch v := s.verdicts[at.Key]; {
		case !s.isSettled(v):
		case v.keep != nil:
			trims = append(trims, at)
		case len(v.pins) == 0 && (!v.opening || v.version <= oldest || s.Now().Sub(v.written) >= 2*trimAge):
			garbage = append(garbage, s.garbage(at))
		}
	}

	collected := s.GC.Collect(ctx, inventory.Tails, garbage)
	for _, at := range trims {
		if err := s.trim(ctx, at); err != nil && !errors.Is(err, objstore.ErrNotFound) {
			failed = err
			break
		}
		trimmed = append(trimmed, s.garbage(at))
	}
	return cmp.Or(failed, collected, s.GC.Collect(ctx, inventory.Tails, trimmed))
}

func (s *Sweeper) garbage(at tail.Info) gc.Garbage {
	return gc.Garbage{Keys: []string{at.String()}, Since: s.verdicts[at.Key].at}
}

// trim keeps one partition that is not uploaded from pinning the records of all others.
func (s *Sweeper) trim(ctx context.Context, at tail.Info) error {
	keep := s.verdicts[at.Key].keep
	return s.Tail.Revise(ctx, at, func(o *tail.Object) error {
		o.Slices = slices.DeleteFunc(o.Slices, func(s tail.Slice) bool { return !keep[s.Key()] && !s.Opening })
		for i := range o.Slices {
			if slice := &o.Slices[i]; !keep[slice.Key()] {
				slice.EndOffset, slice.Batches = slice.BaseOffset, nil
			}
		}
		return nil
	})
}
