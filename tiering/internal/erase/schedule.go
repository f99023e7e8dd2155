package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/metadata"
)

// Erasures run concurrently, but take turns in a partition: what one rewrites still has the keys of the others.

// errYield ends a turn in a partition early. The next one resumes from the checkpoint.
var errYield = errors.New("the scan was interrupted")

// tablesLock stands for a topic's tables in place of a partition.
const tablesLock = -1

// openJobs are the erasures that a broker works on. They are safe for concurrent use.
type openJobs struct {
	mu struct {
		sync.Mutex
		jobs   map[uuid.UUID]*erasureJob
		latest []metadata.Erasure
		locks  map[metadata.TopicPartition]semaphore
	}
}

func newOpenJobs() *openJobs {
	o := &openJobs{}
	o.mu.jobs, o.mu.locks = map[uuid.UUID]*erasureJob{}, map[metadata.TopicPartition]semaphore{}
	return o
}

func (o *openJobs) add(id uuid.UUID, j *erasureJob) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.jobs[id] = j
}

func (o *openJobs) snapshot() (map[uuid.UUID]*erasureJob, []metadata.Erasure) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.mu.jobs), o.mu.latest
}

// update stops the jobs that are not open, and forgets them once they no longer run.
func (o *openJobs) update(open []metadata.Erasure, running map[uuid.UUID]bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.latest = open
	for id, j := range o.mu.jobs {
		if !slices.ContainsFunc(open, func(e metadata.Erasure) bool { return e.ID == id }) {
			j.close()
		}
		if j.closed.Err() != nil && !running[id] {
			delete(o.mu.jobs, id)
		}
	}
	if len(o.mu.jobs) == 0 {
		clear(o.mu.locks)
	}
}

// lock returns the lock of a partition, which also guards the partitionState of every job.
func (o *openJobs) lock(topic metadata.TopicID, partition int32) semaphore {
	o.mu.Lock()
	defer o.mu.Unlock()
	tp := metadata.TopicPartition{TopicID: topic, Partition: partition}
	if o.mu.locks[tp].Pool == nil {
		o.mu.locks[tp] = newSemaphore(1)
	}
	return o.mu.locks[tp]
}

// pass begins a step of each erasure that is not in one. The runner does not wait for them.
func (e *Eraser) pass(ctx context.Context) error {
	// This comes first, because what is read during a step is out of date after it.
	known, _ := e.erasures.snapshot()
	running := map[uuid.UUID]bool{}
	for id := range known {
		running[id] = e.steps.Running(id)
	}
	open, err := e.open(ctx)
	if err != nil {
		return err
	}
	e.erasures.update(open, running)
	for _, erasure := range open {
		if known[erasure.ID] == nil {
			err = errors.Join(err, e.addJob(ctx, erasure.ID))
		}
	}

	known, _ = e.erasures.snapshot()
	e.steps.RetainOnly(func(uuid.UUID) bool { return false }) // no backoff: somebody waits for the receipt
	round := e.steps.Round()
	for _, erasure := range open {
		if j := known[erasure.ID]; j != nil && !running[erasure.ID] {
			j.Erasure, j.workers = erasure, max(maxReaders/len(open), 1)
			round.Go(ctx, e.slots, erasure.ID, 0, func() error { return e.stepUntilClosed(ctx, j) })
		}
	}
	return errors.Join(err, round.Wait(ctx))
}

func (e *Eraser) addJob(ctx context.Context, id uuid.UUID) error {
	keys, err := e.store.ErasedKeys(ctx, id)
	if err != nil {
		return err
	}
	j := NewErasureJob(e.state, e.store, nil)
	j.limits, j.all = e.limits, e.erasures
	j.unsupported = e.unsupported
	j.setKeys(keys)
	if err := j.setDecoding(ctx, e.cfg.DecodedKeys, id); err != nil {
		return err
	}
	j.hashes, j.fullScan, err = j.store.ErasureFilterHashes(ctx, id)
	if err != nil {
		return err
	}
	if err = j.noteNoVersions(ctx); err == nil {
		e.erasures.add(id, j)
	}
	return err
}

// stepUntilClosed cancels only a dry run. A cancelled PUT may still arrive, and would hold up later erasures.
func (e *Eraser) stepUntilClosed(ctx context.Context, j *erasureJob) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if j.DryRun {
		defer context.AfterFunc(j.closed, cancel)()
	}
	if err := e.step(ctx, j); j.closed.Err() == nil {
		return err
	}
	return nil
}

// erasePartitions returns the first obstacle. A partition that has to wait does not hold up the others.
func (j *erasureJob) erasePartitions(ctx context.Context) error {
	obstacles := make([]error, len(j.Partitions))
	var workers errgroup.Group
	workers.SetLimit(j.workers)
	for i, part := range j.Partitions {
		workers.Go(func() error {
			err := errYield
			for errors.Is(err, errYield) {
				if err = cmp.Or(ctx.Err(), j.closed.Err()); err == nil {
					err = j.erasePartition(ctx, part)
				}
			}
			if err != nil {
				obstacles[i] = fmt.Errorf("partition %d: %w", part.Partition, err)
			}
			return nil
		})
	}
	return cmp.Or(workers.Wait(), firstOf(obstacles))
}
