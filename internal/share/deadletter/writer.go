// Package deadletter writes the records that a share group has given up on to its dead-letter topic (KIP-1191).
package deadletter

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

const (
	// logInterval is how often a group's failure of one kind is logged.
	logInterval = time.Minute
	// logDelay is how long a failure has to last before it is logged, if a failover can cause it.
	logDelay = 15 * time.Second
	// maxRetryGap is the longest time from a failure to an attempt that counts as its retry.
	maxRetryGap = 3 * time.Second
)

// Read returns whole batches of the source partition, from the one that holds offset or else the next one, if any.
// The first may exceed maxBytes. Below the log start it fails with OFFSET_OUT_OF_RANGE.
type Read = func(ctx context.Context, offset int64, maxBytes int) ([]byte, error)

// Producer reaches the leaders of dead-letter topics; see peerclient.Client.
type Producer interface {
	Produce(ctx context.Context, tp metadata.TopicPartition, batch record.Batch) error
	CreateTopic(ctx context.Context, name string, partitions int32, configs map[string]string) error
}

// Config configures a Writer.
type Config struct {
	Image    func() *metadata.Image // without deleted topics
	Broker   func() *config.Broker
	Producer Producer
	// NoteCopies stores, for the receipts of erasures, that destination may have records of source.
	NoteCopies func(ctx context.Context, source, destination metadata.TopicID) error
	Memory     memory.Budget
	Now        func() time.Time
	Logger     *slog.Logger
	Registerer prometheus.Registerer // may be nil
}

// A Writer writes the dead letters of one broker. It is safe for concurrent use.
type Writer struct {
	cfg                        Config
	written, uncopied, skipped prometheus.Counter
	failures                   *prometheus.CounterVec

	mu struct {
		sync.Mutex
		copying map[chan struct{}]metadata.TopicID // each closes when its copies have left memory
		logged  map[loggedFailure]failureTimes
	}
}

type loggedFailure struct{ group, reason string }

// failureTimes describes a series of failed attempts.
type failureTimes struct{ first, last, logged time.Time }

// NewWriter returns a Writer, and registers its metrics.
func NewWriter(cfg Config) *Writer {
	f := promauto.With(cfg.Registerer)
	w := &Writer{cfg: cfg,
		written: f.NewCounter(prometheus.CounterOpts{Name: "varve_dead_letters_written_total",
			Help: "Dead letters that their topic has acknowledged."}),
		uncopied: f.NewCounter(prometheus.CounterOpts{Name: "varve_dead_letters_without_copy_total",
			Help: "Dead letters written without key and value because their record had been removed."}),
		skipped: f.NewCounter(prometheus.CounterOpts{Name: "varve_dead_letters_skipped_total",
			Help: "Records archived without their dead letter because the group's setting was removed."}),
		failures: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_dead_letter_failures_total",
			Help: "Attempts to write dead letters that have failed, and will be retried."}, []string{"reason"}),
	}
	for _, reason := range []string{misconfigured, tooLarge, unavailable, unreadable} {
		w.failures.WithLabelValues(reason)
	}
	w.mu.copying = map[chan struct{}]metadata.TopicID{}
	w.mu.logged = map[loggedFailure]failureTimes{}
	return w
}

// Write writes a dead letter for each offset of ranges, which ascend. It returns the parts of ranges that may be
// archived, and for the rest an error with cause and remedy, logged if it lasts. A retry may repeat dead letters.
// Parts that got none have the state Archived.
func (w *Writer) Write(ctx context.Context, key sharestate.Key, settings config.ShareGroup,
	ranges []sharestate.Range, read Read) ([]sharestate.Range, error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	source := w.cfg.Image().Topics[key.TopicID]
	if source == nil {
		return nil, errors.New("the topic was deleted")
	}
	log := w.cfg.Logger.With("group", key.Group, "topic", source.Name, "partition", key.Partition)

	// Removing the setting is how an operator gives up on dead letters that cannot be written.
	if settings.DeadLetter.Topic == "" {
		w.skipped.Add(float64(count(ranges)))
		log.Warn("records archived without dead letters", "records", count(ranges), "first_offset", ranges[0].First,
			"end_offset", ranges[len(ranges)-1].Last+1,
			"hint", "the group no longer has "+config.DeadLetterTopic+"; the records stay in their topic")
		ranges = slices.Clone(ranges)
		for i := range ranges {
			ranges[i].State = sharestate.Archived
		}
		return ranges, nil
	}

	a := &attempt{Writer: w, origin: Origin{Key: key, Topic: source.Name}, read: read,
		withCopy: settings.DeadLetter.CopyRecord, pending: slices.Clone(ranges)}
	began := w.cfg.Now()
	var err error
	a.to, err = w.findDestination(ctx, key, source, settings.DeadLetter)
	for err == nil && len(a.pending) > 0 {
		err = a.writeBatch(ctx)
	}
	err = cmp.Or(err, a.heldBack)
	if f, failed := errors.AsType[*writeError](err); failed && ctx.Err() == nil {
		w.failures.WithLabelValues(f.reason).Inc()
		if w.shouldLog(loggedFailure{key.Group, f.reason}, began) {
			log.Error("dead letters not written", "records", count(ranges)-count(a.done), "error", f.cause,
				"hint", f.remedy)
		}
	}
	slices.SortFunc(a.done, func(a, b sharestate.Range) int { return cmp.Compare(a.First, b.First) })
	return a.done, err
}

// shouldLog notes the failure of an attempt that started at began.
func (w *Writer) shouldLog(f loggedFailure, began time.Time) bool {
	now := w.cfg.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	times, known := w.mu.logged[f]
	if !known {
		maps.DeleteFunc(w.mu.logged, func(_ loggedFailure, t failureTimes) bool {
			return now.Sub(t.last) > logInterval
		})
	}
	if began.Sub(times.last) > maxRetryGap {
		times.first = began
	}
	times.last = now

	transient := (f.reason == unavailable || f.reason == unreadable) && now.Sub(times.first) < logDelay
	due := !transient && now.Sub(times.logged) >= logInterval
	if due {
		times.logged = now
	}
	w.mu.logged[f] = times
	return due
}

// beginCopy makes AwaitCopies wait until end is called.
func (w *Writer) beginCopy(source metadata.TopicID) (end func()) {
	ended := make(chan struct{})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.copying[ended] = source
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.mu.copying, ended)
		close(ended)
	}
}

// AwaitCopies waits until all that was read of a topic before the call is written or dropped, or ctx ends.
// Every later dead letter reads its record again, and so sees what an erasure has done.
func (w *Writer) AwaitCopies(ctx context.Context, source metadata.TopicID) error {
	var running []chan struct{}
	w.mu.Lock()
	for ended, topic := range w.mu.copying {
		if topic == source {
			running = append(running, ended)
		}
	}
	w.mu.Unlock()

	for _, ended := range running {
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func count(ranges []sharestate.Range) (n int64) {
	for _, r := range ranges {
		n += r.Last - r.First + 1
	}
	return n
}
