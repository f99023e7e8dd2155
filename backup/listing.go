package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/metadata"
	"varve/tiering"
)

// requestsAtOnce is how many requests a restore has on their way to the store. Each takes tens of
// milliseconds, and a million segments need thousands.
const requestsAtOnce = 32

// earlyListers is how many listings a Survey has under way until somebody waits for it. Parsing
// them takes about one core. More would slow down a Postgres on the same machine, and the restore
// lasts as long as Postgres works.
const earlyListers = 2

// A Survey lists the segments of a bucket in the background. For a million segments that takes most
// of a minute, and so does Rebuild. So a restore lets both work at the same time.
type Survey struct {
	bucket tiering.Bucket
	cancel context.CancelFunc
	// awaited is closed when Reconcile waits for the listing.
	awaited chan struct{}

	// The survey's goroutine owns found and err until it closes done.
	done  chan struct{}
	found map[uuid.UUID]objects
	err   error
}

// BeginSurvey begins to list bucket. The survey may miss uploads that end from now on, so a restore
// has to take the bucket over first. The caller has to call Stop.
func BeginSurvey(ctx context.Context, bucket tiering.Bucket) *Survey {
	ctx, cancel := context.WithCancel(ctx)
	s := &Survey{bucket: bucket, cancel: cancel, awaited: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.found, s.err = s.listSegments(ctx)
	}()
	return s
}

// Stop ends the listing, and waits until its requests have returned.
func (s *Survey) Stop() {
	s.cancel()
	<-s.done
}

// wait returns the segments of which the listing has found any object.
func (s *Survey) wait(ctx context.Context) (map[uuid.UUID]objects, error) {
	close(s.awaited)
	select {
	case <-s.done:
		return s.found, s.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// objects are those of one segment in the bucket. The struct has only what their keys and sizes
// say, because a restore keeps millions of them.
type objects struct {
	partition             metadata.TopicPartition
	leaderEpoch           int32
	baseOffset, endOffset int64
	logBytes, idxBytes    int64
	log, idx              bool // the bucket has that object
}

// objectsOf returns the objects of seg, of which none was found yet.
func objectsOf(seg *metadata.RemoteSegment) objects {
	return objects{partition: seg.TopicPartition, leaderEpoch: seg.LeaderEpoch, baseOffset: seg.BaseOffset,
		endOffset: seg.EndOffset}
}

func (o objects) whole() bool { return o.log && o.idx }

// with adds the log or the bundle, which has size bytes.
func (o objects) with(isLog bool, size int64) objects {
	if isLog {
		o.log = true
		o.logBytes = size
	} else {
		o.idx = true
		o.idxBytes = size
	}
	return o
}

// listSegments returns the segments of which the bucket has any object.
func (s *Survey) listSegments(ctx context.Context) (map[uuid.UUID]objects, error) {
	found := map[uuid.UUID]objects{}
	var mu sync.Mutex
	note := func(o tiering.ObjectInfo) bool {
		seg, isLog, ok := tiering.ParseKey(o.Key)
		if !ok {
			return true
		}

		// All listers call this.
		mu.Lock()
		defer mu.Unlock()
		has, seen := found[seg.ID]
		if !seen {
			has = objectsOf(&seg)
		}
		found[seg.ID] = has.with(isLog, o.Size)
		return true
	}

	spread := tiering.Spread()
	prefixes := make(chan string, len(spread))
	for _, prefix := range spread {
		prefixes <- prefix
	}
	close(prefixes)

	listers, ctx := errgroup.WithContext(ctx)
	list := func() error {
		for prefix := range prefixes {
			if err := s.bucket.List(ctx, prefix, "", note); err != nil {
				return err
			}
		}
		return nil
	}
	for range earlyListers {
		listers.Go(list)
	}

	// When nothing else is left to do, the other listers join in.
	select {
	case <-s.awaited:
		for range requestsAtOnce - earlyListers {
			listers.Go(list)
		}
	case <-ctx.Done():
	}
	return found, listers.Wait()
}

// unknown returns the segments that are whole in the bucket, and of which the manifest knows
// nothing, or only that their upload had begun. states are those that the manifest has. The
// segments are in the order of their offsets. Of two uploads of the same offsets that of the later
// leader comes first.
func unknown(found map[uuid.UUID]objects,
	states map[uuid.UUID]metadata.SegmentState) (segments []metadata.RemoteSegment) {
	for id, o := range found {
		if state, known := states[id]; !o.whole() || known && state != metadata.SegmentIntent {
			continue
		}
		segments = append(segments, metadata.RemoteSegment{ID: id, TopicPartition: o.partition,
			BaseOffset: o.baseOffset, EndOffset: o.endOffset, LeaderEpoch: o.leaderEpoch, LogBytes: o.logBytes,
			IdxBytes: o.idxBytes})
	}

	slices.SortFunc(segments, func(a, b metadata.RemoteSegment) int {
		return cmp.Or(cmp.Compare(a.BaseOffset, b.BaseOffset), cmp.Compare(b.LeaderEpoch, a.LeaderEpoch),
			slices.Compare(a.ID[:], b.ID[:]))
	})
	return segments
}

// describeAll returns what the bucket says of each of segments (tiering.Describe), nil for one that
// cannot be described.
func describeAll(ctx context.Context, bucket tiering.Bucket,
	segments []metadata.RemoteSegment) ([]*tiering.Bundle, error) {
	bundles := make([]*tiering.Bundle, len(segments))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(requestsAtOnce)
	for i, seg := range segments {
		readers.Go(func() error {
			b, err := tiering.Describe(ctx, bucket, seg)
			if err == nil {
				bundles[i] = b
			}

			// Without an answer of the store nobody can tell whether the segment is good. Then the
			// restore fails rather than leave it out.
			if errors.Is(err, tiering.ErrUnavailable) {
				return err
			}
			return ctx.Err()
		})
	}
	return bundles, readers.Wait()
}
