package ship

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

const (
	// An object has up to maxObjectBytes, or less if memory is scarce.
	minObjectBytes, maxObjectBytes = 64 << 10, 8 << 20
	// maxInFlight is how many objects are on their way at a time. Behind them, the logs are the buffer.
	maxInFlight = tail.MaxInFlight
	// locateTimeout is how long an object waits for Postgres after a change of leaders.
	locateTimeout = 500 * time.Millisecond
	// stallTimeout is how long an object waits for earlier ones before the job fails.
	stallTimeout = 10 * time.Second
)

var errStalled = errors.New("the object store does not respond")

// A stream writes tail objects in order. It is safe for concurrent use.
type stream struct {
	*tracker
	id       uuid.UUID
	urgent   bool // it has the topics that replicate through the bucket
	pool     *memory.Pool
	metrics  *metrics
	maxBytes int64
	slots    chan struct{}
	wake     jobs.Signal
	newEpoch atomic.Bool
	oldest   atomic.Pointer[time.Time] // when the first object that is on its way was sent; nil: none is
	contents contents
	recent   atomic.Int64 // see noteStored

	cutting     *semaphore.Weighted // held by whoever makes objects; guards the rest
	key         tail.Key            // of the next object
	last        *shipment           // nil: none since shipping was switched on
	puts        context.Context
	cancelPuts  context.CancelFunc
	described   map[metadata.TopicID]tail.Topic
	regressions int
	taken       takenStates
	alarm       *time.Timer   // notifies wake
	nextCommit  int64         // the first commit record that no object has
	cutAt       time.Time     // when the last object's records were chosen, or none were found
	fillTime    time.Duration // in which an object fills at the last rate; 0: never
}

// A shipment is an object on its way. It is done after all earlier ones, and fails if one of them does.
type shipment struct {
	done chan struct{}
	err  error
}

// interval is tracker.interval, for this stream.
func (s *stream) interval() time.Duration {
	if s.urgent && s.mayShip() {
		return bucketpath.Interval
	}
	return s.tracker.interval()
}

// partitions returns those that the stream ships now. After a change of paths, both streams may have one for a moment.
func (s *stream) partitions() []*progress {
	if s.urgent {
		return s.ledViaBucket()
	}
	return slices.DeleteFunc(s.observe(), (*progress).viaBucket)
}

func (s *stream) cutOf(p *progress) *cut {
	if s.urgent {
		return &p.urgentCut
	}
	return &p.cut
}

// untilDue returns the time until the next object. REQUIRES: cutting.
func (s *stream) untilDue(interval time.Duration) time.Duration {
	return min(interval, cmp.Or(s.fillTime, interval)) - time.Since(s.cutAt)
}

// shipIfDue ships when the interval is over, or when an object is likely to be full.
func (s *stream) shipIfDue(ctx context.Context) error {
	if err := s.cutting.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.cutting.Release(1)
	interval := s.interval()

	err := jobs.ErrSkipped
	if s.newEpoch.Swap(false) || s.untilDue(interval) <= 0 {
		if err = s.ship(ctx); err != nil {
			return err
		}
		if len(s.slots) > 1 { // an earlier object is still on its way
			err = s.Tail.Failure()
		}
	}
	if left := s.untilDue(interval); interval > 0 && left < 2*time.Second {
		if s.alarm != nil {
			s.alarm.Stop()
		}
		s.alarm = time.AfterFunc(left, s.wake.Notify)
	}
	return err
}

func (s *stream) flush(ctx context.Context) error {
	if err := s.cutting.Acquire(ctx, 1); err != nil {
		return err
	}
	err := s.ship(ctx)
	last := s.last
	s.cutting.Release(1)
	if last == nil {
		return err
	}
	select {
	case <-last.done:
		return cmp.Or(err, last.err)
	case <-ctx.Done():
		return cmp.Or(s.Tail.Failure(), ctx.Err())
	}
}

// stop gives up the objects on their way. The next object continues behind those that have arrived.
func (s *stream) stop() {
	if s.last == nil {
		return
	}
	s.cancelPuts()
	<-s.last.done
	s.last, s.nextCommit = nil, 0
	clear(s.described)
	for _, p := range s.observe() {
		*s.cutOf(p) = cut{}
	}
	s.limitCleaners()
}

// ship sends objects off until one is not full.
func (s *stream) ship(ctx context.Context) (err error) {
	since, total := s.cutAt, int64(0)
	for full := true; full; {
		if s.interval() == 0 {
			s.stop()
			return nil
		}
		var bytes int64
		bytes, full, err = s.shipOne(ctx)
		total += bytes
	}

	s.fillTime = 0
	if total > s.maxBytes/4 {
		elapsed := min(s.cutAt.Sub(since), s.interval())
		s.fillTime = max(time.Duration(0.9*float64(elapsed)*float64(s.maxBytes)/float64(total)), 10*time.Millisecond)
	}
	return err
}

// shipOne sends an object off if there is anything new, and returns its size.
func (s *stream) shipOne(ctx context.Context) (bytes int64, full bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	defer s.limitCleaners()
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return 0, false, cmp.Or(s.Tail.Failure(), errStalled)
	}
	var write *tail.Write
	defer func() {
		if bytes == 0 {
			<-s.slots
			if write != nil {
				write.End()
			}
		}
	}()

	s.cutAt = time.Now()
	led := s.partitions()
	if slices.ContainsFunc(led, func(p *progress) bool { return !s.cutOf(p).opened }) {
		soon, cancel := context.WithTimeout(ctx, locateTimeout)
		_ = s.locate(soon, led) // report repeats it
		cancel()
	}
	im := s.Config.Image()
	s.takeStates(led)
	demands, size := s.demands(im, led)
	wantsSummary, summaryAlone := s.contents.wantsSummary(s.draining.Load())
	if s.urgent && len(demands) == 0 && !summaryAlone {
		return 0, false, nil
	}
	if write, err = s.begin(ctx, min(size, s.maxBytes)); err != nil {
		return 0, false, cmp.Or(s.Tail.Failure(), errStalled)
	}

	o := s.topicChanges(im)
	moreTopics := len(o.Topics) == maxTopicChanges

	// The requests read this buffer and not the logs, which may be trimmed or truncated meanwhile.
	full, unread := s.fill(o, demands, write.Buffer(min(size, s.maxBytes)))
	s.sortSlices(o, im)
	addTopics(o, im)
	o.Commits, s.nextCommit = s.Commits.Unshipped(s.nextCommit) // after the markers
	if len(o.Topics)+len(o.Gone)+len(o.Commits) == 0 && !summaryAlone {
		return 0, false, unread
	}
	if wantsSummary {
		o.Summary = s.summarize(led)
	}
	s.addFormerNames(ctx, o)
	now, _ := s.Config.Now()
	o.Written = now.UTC()
	body, err := o.Body()
	if err != nil {
		return 0, false, err
	}
	s.send(write, o, body, demands)
	return body.Size(), full || moreTopics, unread
}

func (s *stream) begin(ctx context.Context, size int64) (*tail.Write, error) {
	if s.urgent {
		return s.Tail.BeginUrgent(ctx, size, s.pool)
	}
	return s.Tail.Begin(ctx, size)
}

// limitCleaners goes through all partitions, which the other stream does often enough.
func (s *stream) limitCleaners() {
	if !s.urgent {
		s.tracker.limitCleaners()
	}
}

// send stores an object in the background. It takes over write and a slot.
func (s *stream) send(write *tail.Write, o *tail.Object, body *tail.Body, demands []demand) {
	sources := map[metadata.TopicPartition]demand{}
	for _, d := range demands {
		sources[d.Key()] = d
	}
	for _, slice := range o.Slices {
		c := s.cutOf(sources[slice.Key()].progress)
		c.opened, c.end, c.logStart = true, slice.EndOffset, slice.LogStart
	}
	s.contents.note(o, func(tp metadata.TopicPartition) int64 { return s.coveredEnd(sources[tp].progress) }, time.Now())
	for _, t := range o.Topics {
		s.described[t.ID] = t
	}
	for _, id := range o.Gone {
		delete(s.described, id)
	}

	if s.last == nil {
		s.puts, s.cancelPuts = context.WithCancel(context.Background())
	}
	ctx, key, previous, this := s.puts, s.key, s.last, &shipment{done: make(chan struct{})}
	s.key.Sequence++
	s.last = this
	nextCommit, sent, result := s.nextCommit, time.Now(), make(chan error, 1)
	go func() { result <- write.Put(ctx, key, o, body) }()
	go func() {
		defer close(this.done)
		defer func() { <-s.slots }()
		defer write.End()
		if previous != nil {
			<-previous.done
			this.err = previous.err
		}
		s.oldest.Store(&sent)
		select {
		case <-write.Readable: // followers read while the owner is checked
			s.update(o, sources, func(slice *tail.Slice, u *bucketpath.Update) { u.Pointer = pointerTo(key, slice) })
		case <-ctx.Done():
		}
		this.err = cmp.Or(this.err, <-result)
		if this.err == nil && s.urgent {
			this.err = s.dropFenced(ctx, sources)
		}
		if s.oldest.Store(nil); this.err != nil {
			return
		}

		for _, slice := range o.Slices {
			if d, ok := sources[slice.Key()]; ok {
				d.advance(slice.EndOffset, slice.LastEpoch(), d.highWatermark)
			}
		}
		s.update(o, sources, func(slice *tail.Slice, u *bucketpath.Update) {
			u.Opened, u.Stored = true, slice.EndOffset
		})
		s.noteStored(key, o)
		s.Commits.Shipped(nextCommit)
		s.limitCleaners()
		s.metrics.objects.Inc()
		s.metrics.bytes.Add(float64(body.Size()))
	}()
}

// update tells the partitions of an urgent object what fill says of their slices.
func (s *stream) update(o *tail.Object, sources map[metadata.TopicPartition]demand,
	fill func(*tail.Slice, *bucketpath.Update)) {
	var changed []bucketpath.Replica
	for i := 0; i < len(o.Slices) && s.urgent; i++ {
		d, ok := sources[o.Slices[i].Key()]
		if !ok {
			continue
		}
		u := bucketpath.Update{LeaderEpoch: d.epoch, Evicted: s.Ownership.Evicted()}
		fill(&o.Slices[i], &u)
		if r := d.Partition.BucketPath(); r.Update(u) {
			changed = append(changed, r)
		}
	}
	for _, r := range changed {
		r.Notify()
	}
}
