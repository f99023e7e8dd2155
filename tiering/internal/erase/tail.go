package erase

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

// A tail object with the keys is replaced by a revision without them, so an erasure waits for no
// upload of another topic. In each round every broker goes through what it has written, after its
// disks. The leader of partition 0 goes through all streams, for those of brokers that are gone.
//
// The records that a fork has inherited are in slices of its source. Once that is purged nobody can erase there,
// so the fork's erasure does.

// tailReads is how many tail objects an erasure works on at a time.
const tailReads = 4

// erasureEnds say how far an erasure reaches in each partition.
type erasureEnds interface {
	ErasureEnds(ctx context.Context, id uuid.UUID) ([]metadata.ErasurePartition, error)
}

// purgedSources are the permanently deleted topics from which a topic may have inherited records.
type purgedSources interface {
	PurgedSources(ctx context.Context, topic metadata.TopicID) ([]metadata.TopicID, error)
}

// tailSearch is what an erasureJob remembers of tail objects.
type tailSearch struct {
	ends  []metadata.ErasurePartition // by partition
	round int                         // in which mark was taken
	mark  int64                       // of the writes that the round waits for
	// purged are the purged topics from which the topic may have inherited records.
	purged map[metadata.TopicID]bool

	sync.Mutex                   // guards clean, and the rest of the job while objects are read
	clean      map[tail.Key]bool // the objects without the keys
}

// eraseOwnTail deals with the tail objects that this broker has written. Its logs have no keys now.
func (j *erasureJob) eraseOwnTail(ctx context.Context) error {
	w := j.state.Tail
	if w == nil {
		return nil
	}
	if j.tail.round != j.Round {
		j.tail.round, j.tail.mark = j.Round, w.Begun()
	}
	if !soon(ctx, func() bool { return w.HaveEnded(j.tail.mark) }) {
		return errors.New("a tail object that may have the keys is on its way to the bucket")
	}
	if err := j.loadEnds(ctx); err != nil {
		return err
	}
	late := w.Late() // one whose time ends during the search may arrive behind it
	err := j.eraseTail(ctx, func(s tail.Stream) bool { return s.Broker == j.state.Config.Self || w.HasRevised(s) })
	if err != nil || j.Round == 1 {
		return err
	}
	return j.checkLateTail(late)
}

// checkLateTail returns an error while the store may complete a PUT with the keys.
func (j *erasureJob) checkLateTail(puts map[tail.Key]tail.Late) error {
	var until time.Time
	name := "a tail object"
	for key, late := range puts {
		if !j.tail.clean[key] && (late.Topics == nil || slices.ContainsFunc(late.Topics, j.covers)) &&
			late.Until.After(until) {
			if until = late.Until; late.Topics != nil {
				name = key.String()
			}
		}
	}
	if until.IsZero() {
		return nil
	}
	return fmt.Errorf("a PUT of %s has got no response, and the store may still complete it with the keys: the "+
		"erasure waits until %s", name, until.UTC().Format(time.RFC3339))
}

// eraseAllTails is the part of the leader of partition 0. The first round leaves it out: the writers
// share the work, and other partitions may have no end yet.
func (j *erasureJob) eraseAllTails(ctx context.Context) error {
	if j.state.Tail == nil || j.Round == 1 && !j.DryRun {
		return nil
	}
	if err := j.loadEnds(ctx); err != nil {
		return err
	}
	if !j.tail.hasAllEnds() { // each pass would read all objects again
		return errors.New("the leaders of other partitions have yet to say where their logs end")
	}
	return j.limits.common.do(ctx, func() error { return j.eraseTail(ctx, func(tail.Stream) bool { return true }) })
}

// eraseNewlyPurged covers a source that was purged after the last round. A finding begins another round.
func (j *erasureJob) eraseNewlyPurged(ctx context.Context) error {
	if p, err := j.state.Config.Partitions.Partition(metadata.TopicPartition{TopicID: j.Topic}); err != nil ||
		!p.Leading() {
		return nil
	}
	if err := j.loadPurged(ctx); err != nil || len(j.tail.purged) == 0 {
		return err
	}
	return j.eraseAllTails(ctx)
}

func (j *erasureJob) loadEnds(ctx context.Context) (err error) {
	if j.tail.ends, err = j.store.ErasureEnds(ctx, j.ID); err != nil {
		return err
	}
	return j.loadPurged(ctx)
}

// loadPurged updates j.tail.purged. With a new topic in it, all objects have to be read again.
func (j *erasureJob) loadPurged(ctx context.Context) error {
	if j.state.Tail == nil {
		return nil
	}
	ids, err := j.store.PurgedSources(ctx, j.Topic)
	if err != nil {
		return err
	}
	known := j.tail.purged
	j.tail.purged = map[metadata.TopicID]bool{}
	for _, id := range ids {
		j.tail.purged[id] = true
		if !known[id] {
			clear(j.tail.clean)
			clear(j.cleanVersions)
		}
	}
	return nil
}

// covers reports whether the erasure applies to the slices of a topic.
func (j *erasureJob) covers(id metadata.TopicID) bool { return id == j.Topic || j.tail.purged[id] }

func (t *tailSearch) hasAllEnds() bool {
	return !slices.ContainsFunc(t.ends, func(p metadata.ErasurePartition) bool { return p.End < 0 })
}

// eraseTail revises the objects of some streams that have the keys. It needs loadEnds.
func (j *erasureJob) eraseTail(ctx context.Context, wanted func(tail.Stream) bool) error {
	listed, err := tail.ListAndProbe(ctx, j.state.Config.Bucket)
	if err != nil {
		return err
	}
	listed = slices.DeleteFunc(listed, func(at tail.Info) bool { return j.tail.clean[at.Key] || !wanted(at.Stream) })

	// After a failure, the revisions under way are finished.
	var group errgroup.Group
	group.SetLimit(tailReads)
	stopped, stop := context.WithCancel(ctx)
	defer stop()
	for i := 0; i < len(listed) && stopped.Err() == nil; i++ {
		j.showProgress(ctx, "it is at tail object %d of %d in the bucket", i+1, len(listed))
		group.Go(func() error {
			err := j.eraseTailObject(ctx, listed[i])
			if errors.Is(err, objstore.ErrNotFound) {
				return errors.New("the tail objects in the bucket have changed while they were read")
			}
			if err != nil {
				stop()
			}
			return err
		})
	}
	return errors.Join(group.Wait(), ctx.Err())
}

func (j *erasureJob) eraseTailObject(ctx context.Context, at tail.Info) error {
	found, err := j.inspectTail(ctx, at)
	if errors.Is(err, tail.ErrDamaged) { // it may have the keys
		found, err = append(found, metadata.Finding{Broker: metadata.NoBroker, Name: at.String()}), nil
	}
	if err != nil {
		return err
	}
	for _, f := range found {
		if err := j.store.NoteFinding(ctx, j.ID, f); err != nil {
			return err
		}
	}
	if len(found) == 0 || j.DryRun {
		j.tail.Lock()
		defer j.tail.Unlock()
		j.tail.clean[at.Key] = j.tail.hasAllEnds()
		return nil
	}

	err = j.state.Tail.Revise(ctx, at, func(o *tail.Object) error {
		j.tail.Lock()
		defer j.tail.Unlock()
		for i := range o.Slices {
			s := &o.Slices[i]
			if !j.concerns(s) {
				continue
			}
			kept := make([]byte, 0, len(s.Batches))
			for b, rest, err := record.Split(s.Batches); err == nil; b, rest, err = record.Split(rest) {
				if b, err = j.erasureInTail(at, s, b).Apply(b); err != nil {
					return err
				}
				kept = append(kept, b...)
			}
			s.Batches = kept
		}
		return nil
	})
	if err != nil {
		return err
	}
	return j.state.GC.Discard(ctx, at.String())
}

// inspectTail returns a finding for each slice of an object that has the keys.
func (j *erasureJob) inspectTail(ctx context.Context, at tail.Info) (found []metadata.Finding, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // the memory may be held by objects that hang
	defer cancel()
	o, err := tail.ReadDirectory(ctx, j.state.Config.Bucket, at)
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(o.Slices, func(s tail.Slice) bool { return !j.concerns(&s) })
	err = j.state.Tail.ReadSlices(ctx, at, own, func(s *tail.Slice, batches []byte) error {
		j.tail.Lock()
		defer j.tail.Unlock()
		var hits commitlog.Hits
		for b, rest, err := record.Split(batches); err == nil; b, rest, err = record.Split(rest) {
			if err := j.erasureInTail(at, s, b).Count(b, &hits); err != nil {
				return err
			}
		}
		if hits.Records > 0 {
			found = append(found, j.withMatches(metadata.Finding{Partition: s.Partition, Broker: metadata.NoBroker,
				Name: at.String(), Records: hits.Records, FirstOffset: hits.FirstOffset, LastOffset: hits.LastOffset}))
		}
		return nil
	})
	return found, err
}

// concerns reports whether a slice has records of a partition whose end is known.
func (j *erasureJob) concerns(s *tail.Slice) bool {
	return j.covers(s.TopicID) && s.Bytes > 0 && int(s.Partition) < len(j.tail.ends) &&
		j.tail.ends[s.Partition].End >= 0
}

// erasureInTail returns what goes of a batch. An earlier leader or incarnation may have had a longer
// log, whose records are older than the request at any offset. Inherited records keep their offsets and epochs.
func (j *erasureJob) erasureInTail(at tail.Info, s *tail.Slice, b record.Batch) commitlog.Erasure {
	end := j.tail.ends[s.Partition]
	if s.TopicID == j.Topic && (b.LeaderEpoch() < end.EndEpoch || at.Incarnation != j.state.Config.Owner.Restore) {
		return j.erasureOfAll()
	}
	return j.erasureBelow(end.End, end.EndEpoch)
}

// eachTailBatch calls f with the topic's batches in the body of a tail object.
func (j *erasureJob) eachTailBatch(body io.Reader, f func(record.Batch) error) error {
	// Mostly the directory shows that the rest need not be read.
	in := bufio.NewReaderSize(body, 64<<10)
	head, err := in.Peek(in.Size())
	if err != nil && err != io.EOF { //nolint:errorlint // a wrapped io.EOF is a connection that broke
		return err
	}
	if o, err := tail.DecodeDirectory(head); err == nil &&
		!slices.ContainsFunc(o.Slices, func(s tail.Slice) bool { return j.covers(s.TopicID) }) {
		return nil
	}

	data, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	o, err := tail.Decode(data)
	if err != nil {
		return err
	}
	for _, s := range o.Slices {
		if !j.covers(s.TopicID) {
			continue
		}
		for b, rest, err := record.Split(s.Batches); err == nil; b, rest, err = record.Split(rest) {
			if err := f(b); err != nil {
				return err
			}
		}
	}
	return nil
}

func isTail(key string) bool {
	_, ok := tail.ParseKey(key)
	return ok
}
