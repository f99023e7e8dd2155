// Package offline reads topics from the bucket alone, without brokers or Postgres.
//
// A Source plays a broker for clients in this process, so commands have one implementation for both. It serves the
// offsets that the bucket had when it was opened. If a running cluster replaces an object meanwhile, it reads the
// metadata again, and goes on at the same offset, unless compaction has gone beyond those offsets.
package offline

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"varve/internal/admin"
	"varve/internal/admin/restore"
	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/internal/registry/changelog/logstore"
	"varve/metadata"
)

const (
	// maxAttempts is in how many states of the metadata a read has to fail before it is given up. The second may have
	// been read while the cluster was replacing the object.
	maxAttempts = 3
	// retryPause comes before the next attempt if the store has not responded, or an object may be on its way.
	retryPause = time.Second
)

// Config says what a Source has.
type Config struct {
	restore.ViewOptions
	// SkipsOpen takes open transactions for aborted, as a restore does. It is for a cluster that is gone.
	SkipsOpen bool
	// Note gets lines for people. It may be called concurrently.
	Note func(text string)
}

// A Source is safe for concurrent use.
type Source struct {
	cfg      Config
	image    *metadata.Image
	settings resolver                         // as far as the bucket tells them
	warily   resolver                         // with leastTiered for the rest
	logs     map[metadata.TopicPartition]*log // as they were at first
	doubts   []string                         // of the first state

	published logstore.Position // of the schema registry, by the first state

	ctx     context.Context
	cancel  context.CancelFunc
	serving sync.WaitGroup

	reloading sync.Mutex
	swapping  sync.RWMutex // is held for reading while current is used
	current   *state

	mu struct {
		sync.Mutex
		attempts map[metadata.TopicPartition]*attempt
		doubts   []error // that the command has come upon
	}
}

// An attempt is the latest read of a partition that has failed.
type attempt struct {
	offset int64
	in     *state
	count  int
	final  error // nil: it is tried again
}

// Open reads the metadata, and notes how old it is. ctx also bounds the Source, which the caller closes.
func Open(ctx context.Context, cfg Config) (*Source, error) {
	first, err := load(ctx, cfg)
	if err != nil {
		return nil, err
	}
	v := first.view
	s := &Source{cfg: cfg, image: v.Image, logs: first.logs, doubts: first.doubts(), current: first,
		published: v.PublishedSchema}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.mu.attempts = map[metadata.TopicPartition]*attempt{}
	if s.settings, err = newResolver(v, nil); err == nil {
		s.warily, err = newResolver(v, leastTiered)
	}
	if err != nil {
		s.Close()
		return nil, err
	}

	age := "the bucket's metadata is of " + withAge(v.BackupAt)
	if v.ShippedAt.After(v.BackupAt) {
		age += ", with tail objects up to " + withAge(v.ShippedAt)
	}
	cfg.Note(age)
	if v.Defaults == nil && len(s.logs) > 0 {
		cfg.Note("the backup is of version 0.5.0 or earlier, and lacks the brokers' defaults: a cleanup.policy, a " +
			"retention or another setting that a topic takes from their files is unknown")
	}
	for _, half := range v.Halves {
		if l := s.logs[half.TopicPartition]; l != nil && half.EndOffset > l.end {
			cfg.Note(fmt.Sprintf("%s ends at offset %d: the upload of offsets %s is under way, or has lost an object",
				s.label(half.TopicPartition), l.end, textfmt.OffsetRange(half.BaseOffset, half.EndOffset)))
		}
	}
	for _, tp := range inOrder(s.image, s.logs) {
		if l := s.logs[tp]; l.firstOpen < l.stable {
			cfg.Note(fmt.Sprintf("%s: the open transactions from offset %d on count as aborted", s.label(tp),
				l.firstOpen))
		}
	}
	return s, nil
}

// EndsAtOpenTransaction reports whether a reader of committed records stops before the end of a chosen partition.
func (s *Source) EndsAtOpenTransaction() bool {
	for _, l := range s.logs {
		if l.stable < l.end {
			return true
		}
	}
	return false
}

func withAge(at time.Time) string {
	return fmt.Sprintf("%s (%v ago)", textfmt.UTC(at), max(time.Since(at), 0).Round(time.Second))
}

// Close comes after the clients are closed.
func (s *Source) Close() {
	// With the lock, no connection is admitted once the wait has begun.
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()

	s.serving.Wait()
	s.current.close()
}

func (s *Source) label(tp metadata.TopicPartition) string {
	return fmt.Sprintf("%s-%d", s.image.Topics[tp.TopicID].Name, tp.Partition)
}

// inOrder returns the keys of a map by topic and partition.
func inOrder[T any](im *metadata.Image, m map[metadata.TopicPartition]T) (all []metadata.TopicPartition) {
	for _, t := range metadata.TopicsByName(im.Topics) {
		for _, p := range t.Partitions {
			if _, ok := m[p.TopicPartition]; ok {
				all = append(all, p.TopicPartition)
			}
		}
	}
	return all
}

// Failures returns why reads have been given up, or nil. Clients have only got an error code.
func (s *Source) Failures() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []error
	for _, tp := range inOrder(s.image, s.mu.attempts) {
		all = append(all, s.mu.attempts[tp].final)
	}
	return errors.Join(all...)
}

// read calls do with the current state, and with a later one if it fails. do reads tp from offset on. An error is
// final.
func (s *Source) read(tp metadata.TopicPartition, offset int64, do func(*state) error) error {
	for {
		s.swapping.RLock()
		used := s.current
		err := do(used)
		s.swapping.RUnlock()
		if err == nil {
			return nil
		}

		if s.noteFailure(tp, offset, used) >= maxAttempts || errors.Is(err, errRemoved) ||
			errors.Is(err, errCompacted) {
			return s.giveUp(tp, err)
		}
		_, isGap := errors.AsType[gap](err)
		if errors.Is(err, objstore.ErrUnavailable) || isGap && used.mayGetTails() {
			wait.Sleep(s.ctx, retryPause)
		}
		if failed := s.reload(used); failed != nil {
			return s.giveUp(tp, fmt.Errorf("%w; reading the metadata again: %w", err, failed))
		}
	}
}

// noteFailure returns in how many states a read has failed. Its failures may come in different requests, since the
// first request only begins to load an object.
func (s *Source) noteFailure(tp metadata.TopicPartition, offset int64, in *state) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.mu.attempts[tp]
	if a == nil {
		a = &attempt{}
		s.mu.attempts[tp] = a
	}
	if a.offset != offset {
		a.offset, a.in, a.count = offset, nil, 0
	}
	if a.in != in {
		a.in = in
		a.count++
	}
	return a.count
}

// giveUp follows noteFailure.
func (s *Source) giveUp(tp metadata.TopicPartition, err error) error {
	err = fmt.Errorf("%s: %w", s.label(tp), err)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() == nil {
		s.mu.attempts[tp].final = err
	}
	return err
}

// reload replaces a state, unless another read has done so.
func (s *Source) reload(outdated *state) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	if s.current != outdated {
		return nil
	}
	next, err := load(s.ctx, s.cfg)
	if err != nil {
		return err
	}

	s.swapping.Lock()
	s.current = next
	s.swapping.Unlock()
	outdated.close()
	return nil
}

// Candidates is admin.Service.Candidates.
func (s *Source) Candidates(ctx context.Context, req admin.CandidatesRequest) (*admin.CandidatesPage, error) {
	s.swapping.RLock()
	defer s.swapping.RUnlock()
	v := s.current.view
	return admin.CandidatesInBucket(ctx, req, v.Image.ByName[req.Topic], v.Bucket, v.Store.IndexedSegments)
}
