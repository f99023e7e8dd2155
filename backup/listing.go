package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/internal/base/progress"
	"varve/internal/base/spill"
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
	space  *spill.Space
	scope  SurveyScope
	cancel context.CancelFunc
	// awaited is closed when Reconcile waits for the listing.
	awaited chan struct{}

	// The survey's goroutine owns listed and err until it closes done.
	done   chan struct{}
	listed *spill.Table // encoded objects, by segment
	err    error
}

// BeginSurvey begins to list bucket. The survey may miss uploads that end from now on, so a restore
// has to take the bucket over first. The caller has to call Stop.
func BeginSurvey(ctx context.Context, bucket tiering.Bucket) *Survey {
	return BeginSurveyIn(ctx, bucket, nil)
}

// BeginSurveyIn is BeginSurvey with a place for a listing that may not fit into memory.
func BeginSurveyIn(ctx context.Context, bucket tiering.Bucket, space *spill.Space) *Survey {
	return BeginSurveyOf(ctx, bucket, space, SurveyScope{Prefixes: tiering.Spread()})
}

// A SurveyScope is the part of a bucket that a Survey lists. The Manifest must have all rows of its partitions.
type SurveyScope struct {
	Prefixes []string
	// Wanted chooses among their objects, by partition and time of upload. It is called concurrently. nil: all.
	Wanted func(metadata.TopicPartition, time.Time) bool
}

// BeginSurveyOf is BeginSurveyIn for a part of the bucket.
func BeginSurveyOf(ctx context.Context, bucket tiering.Bucket, space *spill.Space, scope SurveyScope) *Survey {
	ctx, cancel := context.WithCancel(ctx)
	s := &Survey{bucket: bucket, cancel: cancel, awaited: make(chan struct{}), done: make(chan struct{}),
		space: space, scope: scope, listed: space.NewTable(objectsBytes)}
	go func() {
		defer close(s.done)
		s.err = s.listSegments(ctx)
	}()
	return s
}

// Stop ends the listing, and waits until its requests have returned.
func (s *Survey) Stop() {
	s.cancel()
	<-s.done
	s.listed.Close()
}

// wait returns nil when s.listed is complete.
func (s *Survey) wait(ctx context.Context) error {
	close(s.awaited)
	select {
	case <-s.done:
		return s.err
	case <-ctx.Done():
		return ctx.Err()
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

// objectsBytes is the length of encoded objects.
const objectsBytes = 56

// encode appends o to b. An object that the bucket lacks gets the size -1.
func (o objects) encode(b []byte) []byte {
	if !o.log {
		o.logBytes = -1
	}
	if !o.idx {
		o.idxBytes = -1
	}
	b = append(b, o.partition.TopicID[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(o.partition.Partition))
	b = binary.BigEndian.AppendUint32(b, uint32(o.leaderEpoch))
	for _, n := range []int64{o.baseOffset, o.endOffset, o.logBytes, o.idxBytes} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// merge adds the objects that b encodes.
func (o objects) merge(b []byte) objects {
	be := binary.BigEndian
	o.partition = metadata.TopicPartition{TopicID: uuid.UUID(b), Partition: int32(be.Uint32(b[16:]))}
	o.leaderEpoch = int32(be.Uint32(b[20:]))
	o.baseOffset, o.endOffset = int64(be.Uint64(b[24:])), int64(be.Uint64(b[32:]))
	if size := int64(be.Uint64(b[40:])); size >= 0 {
		o = o.with(true, size)
	}
	if size := int64(be.Uint64(b[48:])); size >= 0 {
		o = o.with(false, size)
	}
	return o
}

type listedSegment struct {
	id uuid.UUID
	objects
}

// listPrefix sends the segments below prefix to out, in batches.
func (s *Survey) listPrefix(ctx context.Context, prefix string, out chan<- []listedSegment) error {
	const batchSize = 500
	var batch []listedSegment
	var stem string // the key of the batch's last segment, without ".idx"
	err := s.bucket.List(ctx, prefix, "", func(o tiering.ObjectInfo) bool {
		// A log follows its bundle, which saves parsing half of the keys.
		if rest, same := strings.CutPrefix(o.Key, stem); same && rest == ".log" && len(batch) > 0 {
			last := &batch[len(batch)-1]
			last.objects = last.with(true, o.Size)
		} else if seg, isLog, ok := tiering.ParseKey(o.Key); ok {
			if s.scope.Wanted != nil && !s.scope.Wanted(seg.TopicPartition, o.Modified) {
				return true
			}
			if len(batch) == batchSize {
				out <- batch
				batch = make([]listedSegment, 0, batchSize)
			}
			batch = append(batch, listedSegment{seg.ID, objectsOf(&seg).with(isLog, o.Size)})
			stem = o.Key[:len(o.Key)-len(".idx")]
		}
		return true
	})
	out <- batch
	return err
}

// listSegments adds the segments of which the bucket has any object to s.listed.
func (s *Survey) listSegments(ctx context.Context) error {
	batches := make(chan []listedSegment)
	var storing sync.WaitGroup
	defer storing.Wait()
	defer close(batches)
	storing.Go(func() {
		var value [objectsBytes]byte
		for batch := range batches {
			for _, seg := range batch {
				s.listed.Add(seg.id, seg.encode(value[:0]))
			}
		}
	})

	spread := s.scope.Prefixes
	step := progress.Begin(ctx, "listing the prefixes of the bucket", len(spread))
	defer step.End()
	prefixes := make(chan string, len(spread))
	for _, prefix := range spread {
		prefixes <- prefix
	}
	close(prefixes)

	listers, ctx := errgroup.WithContext(ctx)
	list := func() error {
		for prefix := range prefixes {
			if err := s.listPrefix(ctx, prefix, batches); err != nil {
				return err
			}
			step.Add(1)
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
	return listers.Wait()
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
	step := progress.Begin(ctx, "reading the indexes of later uploads", len(segments))
	defer step.End()
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(requestsAtOnce)
	for i, seg := range segments {
		readers.Go(func() error {
			defer step.Add(1)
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
