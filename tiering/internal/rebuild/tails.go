package rebuild

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// passesAtOnce lets partitions that are elected during a long pass have their own.
const passesAtOnce = 3

// A tailReplayer brings back the tails of partitions that this broker rebuilds, into their logs or as segments. The
// first one that asks begins a pass for all, which share the objects. It is safe for concurrent use.
type tailReplayer struct {
	*tier.State
	passes     chan struct{} // one for each that runs
	stateReads chan struct{} // likewise

	mu struct {
		sync.Mutex
		attempts map[metadata.TopicPartition]*attempt // the latest of each
		queued   []*attempt                           // for the pass that waits for its turn
	}

	// leftOut has the partitions whose tails a pass could not use for lost objects.
	leftOut sync.Map
}

// An attempt is the replay of one partition in one leader epoch.
type attempt struct {
	metadata.TopicPartition
	epoch int32
	below int64 // where a partial log begins, whose earlier records are due; 0: the log has none

	offers chan offer
	once   sync.Once
	done   chan struct{}

	// These are set before done is closed.
	err      error
	final    *int64       // the final offset; nil: there is none
	segments *segmentEnd  // nil: it is not known, or the pass has added segments
	filled   *rebuilt.End // nil unless the log has taken the tail

	isUsed atomic.Bool // a caller has got these, which may be out of date for the next
}

func newAttempt(tp metadata.TopicPartition, epoch int32) *attempt {
	return &attempt{TopicPartition: tp, epoch: epoch, offers: make(chan offer), done: make(chan struct{})}
}

// finish releases the partition. Only the first call counts.
func (a *attempt) finish(err error) {
	a.once.Do(func() {
		a.err = err
		close(a.done)
	})
}

func (a *attempt) hasFailed() bool { return a.isDone() && a.err != nil }

func (a *attempt) isDone() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

func newTailReplayer(s *tier.State) *tailReplayer {
	r := &tailReplayer{State: s, passes: make(chan struct{}, passesAtOnce),
		stateReads: make(chan struct{}, stateReads)}
	r.mu.attempts = map[metadata.TopicPartition]*attempt{}
	return r
}

var (
	errNotRecovering = errors.New("by the newest metadata, this broker does not rebuild the partition")
	errPostponed     = errors.New("other partitions have taken the room on the disk")
)

// replay returns when the live segments of tp, or fill, have all of its tail that can be used. The result is nil if it
// has nothing to tell. A pass that it begins goes on for other partitions, until ctx ends.
func (r *tailReplayer) replay(ctx context.Context, tp metadata.TopicPartition, fill rebuilt.FillFunc) (*attempt,
	error) {
	if r.Config.Incarnations == nil || r.Config.Bucket == nil || isNew(r.Config.Image(), tp) {
		return nil, nil
	}

	for {
		a := r.request(ctx, tp)
		if a == nil {
			return nil, errNotRecovering
		}

		err := a.await(ctx, fill)
		switch {
		case errors.Is(err, errPostponed):
		case err != nil:
			return nil, err
		case !a.isUsed.Swap(true):
			return a, nil
		case a.filled != nil: // the log that has taken the tail may be gone
			r.forget(tp)
		default:
			return nil, nil
		}
	}
}

// forget has the next request for tp read the tail again, if its last attempt has finished.
func (r *tailReplayer) forget(tp metadata.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.mu.attempts[tp]
	if last == nil || !last.isDone() {
		return
	}

	failed := newAttempt(tp, last.epoch)
	failed.below = last.below
	failed.finish(errTailDue)
	r.mu.attempts[tp] = failed
}

// request returns an attempt for tp that has not failed yet, or nil if this broker does not rebuild it.
func (r *tailReplayer) request(ctx context.Context, tp metadata.TopicPartition) *attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.Config.Image().Partition(tp)
	if !r.rebuilds(p) {
		return nil
	}

	if r.enqueue(p) && len(r.mu.queued) == 1 {
		go r.runPass(ctx)
	}
	return r.mu.attempts[tp]
}

// enqueue adds an attempt for p, unless one is under way or has succeeded. REQUIRES: mu.
func (r *tailReplayer) enqueue(p *metadata.Partition) (added bool) {
	a := newAttempt(p.TopicPartition, p.LeaderEpoch)
	if last := r.mu.attempts[p.TopicPartition]; last != nil && last.epoch == p.LeaderEpoch {
		if !last.hasFailed() {
			return false
		}
		a.below = last.below
	}

	r.mu.attempts[p.TopicPartition] = a
	r.mu.queued = append(r.mu.queued, a)
	return true
}

// runPass finishes the queued attempts. A pass ends with its context, so the wait for a turn does, too.
func (r *tailReplayer) runPass(ctx context.Context) {
	r.passes <- struct{}{}
	defer func() { <-r.passes }()

	im, due := r.takeDue()
	p := &pass{tailReplayer: r, image: im, due: due}
	err := p.run(ctx)
	for _, a := range p.due {
		a.finish(err)
	}
}

// takeDue empties the queue. It returns an attempt for each partition that needs one by im, even if it has not asked.
func (r *tailReplayer) takeDue() (im *metadata.Image, due map[metadata.TopicPartition]*attempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	im = r.Config.Image()
	maps.DeleteFunc(r.mu.attempts, func(tp metadata.TopicPartition, _ *attempt) bool {
		return !r.rebuilds(im.Partition(tp))
	})
	for _, topic := range im.Topics {
		for _, p := range topic.Partitions {
			if r.rebuilds(p) && !isNew(im, p.TopicPartition) {
				r.enqueue(p)
			}
		}
	}

	due = map[metadata.TopicPartition]*attempt{}
	for _, a := range r.mu.queued {
		if r.mu.attempts[a.TopicPartition] == a {
			due[a.TopicPartition] = a
		} else {
			a.finish(errNotRecovering)
		}
	}
	r.mu.queued = nil
	return im, due
}

var errTailDue = errors.New("the newest segment is readable again: the next attempt continues it with the tail")

// checkLeftOut fails if a pass has left out the tail of tp for lost objects, and these are back: a log that began
// behind rows would lose the tail's records. The next replay reads the tail again.
func (r *tailReplayer) checkLeftOut(ctx context.Context, tp metadata.TopicPartition,
	rows []metadata.RemoteSegment) error {
	if _, ok := r.leftOut.Load(tp); !ok {
		return nil
	}

	ends := r.Ends()
	ends.AllOpen = true
	_, err := ends.Read(ctx, rows)
	if errors.Is(err, manifest.ErrNoState) {
		return nil // another pass would leave it out again
	}
	if err != nil {
		return err
	}

	r.leftOut.Delete(tp)
	r.forget(tp)
	return errTailDue
}

// isNew reports whether tp was just made of segments, as a fork is. It has no tail then.
func isNew(im *metadata.Image, tp metadata.TopicPartition) bool {
	p := im.Partition(tp)
	return p != nil && p.LeaderEpoch == im.Topics[tp.TopicID].FirstEpoch(tp.Partition)
}

func (r *tailReplayer) rebuilds(p *metadata.Partition) bool {
	return p != nil && p.Leader == r.Config.Self && p.Recovery == metadata.Recovering
}
