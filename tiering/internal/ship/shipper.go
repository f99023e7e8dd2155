package ship

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/metadata"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

// A Shipper writes one broker's tail objects. It is safe for concurrent use.
type Shipper struct {
	*tracker
	// Topics that replicate through the bucket have a stream of their own, which no other backlog delays.
	direct, viaBucket *stream
	metrics           *metrics
}

// NewShipper returns the Shipper of a broker, with new streams.
func NewShipper(state *tier.State) *Shipper {
	s := &Shipper{tracker: newTracker(state)}
	s.metrics = newMetrics(s.tracker)
	s.direct, s.viaBucket = s.newStream(state.Tail.Memory), s.newStream(state.Config.Memory.ReplicationPuts)
	s.streams = []*stream{s.direct, s.viaBucket}
	s.viaBucket.urgent, s.hub.Read = true, s.readPointers
	s.viaBucket.contents.hasStates = true
	return s
}

func (s *Shipper) newStream(pool *memory.Pool) *stream {
	id := tail.Stream{Incarnation: s.Config.Owner.Restore, Broker: s.Config.Self, ID: uuid.New()}
	return &stream{tracker: s.tracker, id: id.ID, metrics: s.metrics, pool: pool, key: tail.Key{Stream: id},
		slots: make(chan struct{}, maxInFlight), wake: jobs.NewSignal(),
		maxBytes:  min(max(pool.Free()/(maxInFlight+2), minObjectBytes), maxObjectBytes),
		described: map[metadata.TopicID]tail.Topic{}, cutting: semaphore.NewWeighted(1)}
}

// Jobs returns the periodic work. Shipping goes on while reports hang.
func (s *Shipper) Jobs() []jobs.Job {
	ship := func(ctx context.Context) error {
		if jobs.IsManual(ctx) {
			return s.Flush(ctx)
		}
		return s.direct.shipIfDue(ctx)
	}
	return []jobs.Job{
		{Name: "tail", Every: time.Second, Wake: s.direct.wake, RunOnce: ship,
			Warning: "the newest records do not reach the bucket", Recovery: "the newest records reach the bucket",
			Hint: "it is retried: until then they are only on the disks"},
		{Name: "tail-report", Every: reportInterval, RunOnce: s.report},
	}
}

// Led has the next object go within a second: a predecessor's records have waited already.
func (s *Shipper) Led() { s.direct.newEpoch.Store(true) }

// Flush ships all that is committed now, and waits until the bucket has it. While tails are off it
// does nothing.
func (s *Shipper) Flush(ctx context.Context) error {
	s.observe()
	var both errgroup.Group
	both.Go(func() error { return s.viaBucket.flush(ctx) })
	return cmp.Or(s.direct.flush(ctx), both.Wait())
}

// Close ships once more until ctx ends, and reports for up to a second. The jobs and Replicate must have ended.
func (s *Shipper) Close(ctx context.Context) error {
	err := s.Flush(ctx)
	for _, stream := range s.streams {
		_ = stream.cutting.Acquire(context.WithoutCancel(ctx), 1) // cannot fail
		defer stream.cutting.Release(1)
		stream.stop()
	}
	s.Tail.Close(ctx)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = s.report(ctx) // without it, the next leaders ship some records again
	return err
}
