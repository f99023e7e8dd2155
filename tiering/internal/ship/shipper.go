package ship

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

const (
	// An object has up to maxObjectBytes, or less if memory is scarce.
	minObjectBytes, maxObjectBytes = 64 << 10, 8 << 20
	// maxInFlight is how many objects are on their way at a time. Behind them, the logs are the buffer.
	maxInFlight = 4
	// locateTimeout is how long an object waits for Postgres after a change of leaders.
	locateTimeout = 500 * time.Millisecond
	// stallTimeout is how long an object waits for earlier ones before the job fails.
	stallTimeout = 10 * time.Second
)

var errStalled = errors.New("the object store does not respond")

// readBuffers has empty buffers for the batches of an object.
var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// A Shipper writes one broker's stream of tail objects. It is safe for concurrent use.
type Shipper struct {
	*tracker
	metrics  *metrics
	maxBytes int64
	slots    chan struct{}
	wake     jobs.Signal
	newEpoch atomic.Bool
	draining atomic.Bool // see Drain

	cutting     *semaphore.Weighted // held by whoever makes objects; guards the rest
	key         tail.Key            // of the next object
	last        *shipment           // nil: none since shipping was switched on
	puts        context.Context
	cancelPuts  context.CancelFunc
	described   map[metadata.TopicID]tail.Topic
	regressions int
	nextCommit  int64         // the first commit record that no object has
	cutAt       time.Time     // when the last object's records were chosen, or none were found
	fillTime    time.Duration // in which an object fills at the last rate; 0: never
}

// A shipment is an object on its way. It is done after all earlier ones, and fails if one of them does.
type shipment struct {
	done chan struct{}
	err  error
}

// NewShipper returns the Shipper of a broker, with a new stream.
func NewShipper(state *tier.State, store Store) *Shipper {
	s := &Shipper{tracker: newTracker(state, store), slots: make(chan struct{}, maxInFlight), wake: jobs.NewSignal(),
		maxBytes:  min(max(state.Tail.Memory.Free()/(maxInFlight+2), minObjectBytes), maxObjectBytes),
		described: map[metadata.TopicID]tail.Topic{}, cutting: semaphore.NewWeighted(1)}
	s.key.Stream = tail.Stream{Incarnation: state.Config.Owner.Restore, Broker: state.Config.Self, ID: uuid.New()}
	s.metrics = newMetrics(s.tracker)
	return s
}

// Jobs returns the periodic work. Shipping goes on while reports hang.
func (s *Shipper) Jobs() []jobs.Job {
	return []jobs.Job{
		{Name: "tail", Every: time.Second, Wake: s.wake, RunOnce: s.shipIfDue,
			Warning: "the newest records do not reach the bucket", Recovery: "the newest records reach the bucket",
			Hint: "it is retried: until then they are only on the disks"},
		{Name: "tail-report", Every: reportInterval, RunOnce: s.report},
	}
}

// Led has the next object go within a second: a predecessor's records have waited already.
func (s *Shipper) Led() { s.newEpoch.Store(true) }

// shipIfDue ships when the interval is over, or when an object is likely to be full.
func (s *Shipper) shipIfDue(ctx context.Context) error {
	if jobs.IsManual(ctx) {
		return s.Flush(ctx)
	}
	if err := s.cutting.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.cutting.Release(1)
	interval := s.interval()
	left := func() time.Duration { return min(interval, cmp.Or(s.fillTime, interval)) - time.Since(s.cutAt) }

	err := jobs.ErrSkipped
	if s.newEpoch.Swap(false) || left() <= 0 {
		if err = s.ship(ctx); err != nil {
			return err
		}
		if len(s.slots) > 1 { // an earlier object is still on its way
			err = s.Tail.Failure()
		}
	}
	if interval > 0 && left() < 2*time.Second {
		time.AfterFunc(left(), s.wake.Notify)
	}
	return err
}

// Flush ships all that is committed now, and waits until the bucket has it. While tails are off it
// does nothing.
func (s *Shipper) Flush(ctx context.Context) error {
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

// Close ships once more until ctx ends, and reports for up to a second. The jobs must have ended.
func (s *Shipper) Close(ctx context.Context) error {
	err := s.Flush(ctx)
	_ = s.cutting.Acquire(context.WithoutCancel(ctx), 1) // cannot fail
	defer s.cutting.Release(1)
	s.stop()
	s.Tail.Close(ctx)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = s.report(ctx) // without it, the next leaders ship some records again
	return err
}

// stop gives up the objects on their way. The next object continues behind those that have arrived.
func (s *Shipper) stop() {
	if s.last == nil {
		return
	}
	s.cancelPuts()
	<-s.last.done
	s.last, s.nextCommit = nil, 0
	clear(s.described)
	for _, p := range s.observe() {
		p.cutEnd, p.cutLogStart = 0, -1
	}
	s.limitCleaners()
}

// ship sends objects off until one is not full.
func (s *Shipper) ship(ctx context.Context) (err error) {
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
func (s *Shipper) shipOne(ctx context.Context) (bytes int64, full bool, err error) {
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
	led := s.observe()
	if slices.ContainsFunc(led, func(p *progress) bool { return p.cutLogStart < 0 }) {
		soon, cancel := context.WithTimeout(ctx, locateTimeout)
		_ = s.locate(soon, led) // report repeats it
		cancel()
	}
	im := s.Config.Image()
	demands, size := s.demands(im, led)
	if write, err = s.Tail.Begin(ctx, min(size, s.maxBytes)); err != nil {
		return 0, false, cmp.Or(s.Tail.Failure(), errStalled)
	}

	o := s.topicChanges(im)
	moreTopics := len(o.Topics) == maxTopicChanges
	buf := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(buf) // Encode copies the batches
	*buf = slices.Grow(*buf, int(min(size, s.maxBytes)))
	full, unread := s.fill(o, demands, *buf)
	addTopics(o, im)
	o.Commits, s.nextCommit = s.Commits.Unshipped(s.nextCommit) // after the markers
	if len(o.Topics)+len(o.Gone)+len(o.Commits) == 0 {
		return 0, false, unread
	}
	s.addFormerNames(ctx, o)
	now, _ := s.Config.Now()
	o.Written = now.UTC()
	data, err := o.Encode()
	if err != nil {
		return 0, false, err
	}
	s.send(write, o, data, demands)
	return int64(len(data)), full || moreTopics, unread
}

// send stores an object in the background. It takes over write and a slot.
func (s *Shipper) send(write *tail.Write, o *tail.Object, data []byte, demands []demand) {
	sources := map[metadata.TopicPartition]*progress{}
	for _, d := range demands {
		sources[d.Key()] = d.progress
	}
	for _, slice := range o.Slices {
		p := sources[slice.Key()]
		p.cutEnd, p.cutLogStart = slice.EndOffset, slice.LogStart
	}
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
	nextCommit := s.nextCommit
	go func() {
		defer close(this.done)
		defer func() { <-s.slots }()
		defer write.End()
		this.err = write.Put(ctx, key, o, data)
		if previous != nil {
			<-previous.done
			this.err = cmp.Or(previous.err, this.err)
		}
		if this.err != nil {
			return
		}
		for _, slice := range o.Slices {
			sources[slice.Key()].advance(slice.EndOffset, slice.LastEpoch())
		}
		s.Commits.Shipped(nextCommit)
		s.limitCleaners()
		s.metrics.objects.Inc()
		s.metrics.bytes.Add(float64(len(data)))
	}()
}
