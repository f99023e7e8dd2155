// Package changelog stores the schema registry as a log of changes, in Postgres and in the bucket, and keeps a broker's
// catalog.State current. An entry is appended in Postgres, copied to the bucket, and only then published to readers.
// docs/internals/design/0015-schema-registry.md explains why no id is lost or reused.
package changelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"varve/internal/base/jobs"
	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

var (
	errFailover = errors.New("the metadata database has failed over or was restored, and schemas are being recovered")
	errEvicted  = errors.New("the bucket belongs to another cluster now: stop this broker")
	errNoBucket = errors.New("varve.bucket.url is not set, but this cluster has a bucket: give it to this broker")
)

// An Owner knows whether a restore has taken the bucket from this cluster. tiering.Manager is one.
type Owner interface {
	// ProveOwnership asks the bucket.
	ProveOwnership(ctx context.Context) error
	// Evicted answers from memory.
	Evicted() bool
}

// Config of a Log.
type Config struct {
	Store  logstore.Store
	Bucket tiering.Bucket // nil: the cluster has none
	Owner  Owner          // nil: nobody takes the bucket
	// Refused reports that the broker does not trust the database, such as a former primary. It may be nil.
	Refused func() bool
	Logger  *slog.Logger // may be nil
}

// A Log is one broker's access to the change log. After Load it is safe for concurrent use.
type Log struct {
	cfg     Config
	cluster uuid.UUID

	view    atomic.Pointer[view]
	reading *semaphore.Weighted // held to replace view

	writing *semaphore.Weighted // held to append or recover
	yielded time.Time           // see yield; guarded by writing
	wrote   time.Time           // guarded by writing
	// compared is Head.StartedAt, in microseconds, when the log last agreed with the bucket. A server that has
	// restarted may have lost commits without knowing it.
	compared atomic.Int64

	idle atomic.Bool // the job has nothing to do
	wake jobs.Signal
}

// New returns a Log with an empty state.
func New(cfg Config) *Log {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	l := &Log{cfg: cfg, reading: semaphore.NewWeighted(1), writing: semaphore.NewWeighted(1), wake: jobs.NewSignal()}
	l.view.Store(&view{state: catalog.NewState()})
	return l
}

// Load reads what Postgres has published. It works while the bucket is unavailable.
func (l *Log) Load(ctx context.Context) error {
	head, err := l.cfg.Store.Head(ctx)
	if err != nil {
		return err
	}
	l.cluster = head.Cluster
	return l.advance(ctx, head.Published)
}

// State returns what this broker has read. Call it for each request: a recovery replaces the State.
func (l *Log) State() *catalog.State { return l.view.Load().state }

// CatchUp returns nil when State has every change that any broker had acknowledged before the call. That takes one
// query if nothing is new. It waits for the bucket only during a recovery.
func (l *Log) CatchUp(ctx context.Context) error {
	_, err := l.catchUp(ctx)
	return err
}

func (l *Log) catchUp(ctx context.Context) (logstore.Head, error) {
	head, lost, err := l.head(ctx)
	if err != nil {
		return head, err
	}
	if recovering := head.Last.Epoch != head.Published.Epoch && head.Last.Seq > 1; lost || recovering {
		l.idle.Store(false) // the caller may give up
		return l.lockAndPrepare(ctx)
	}
	return head, l.advance(ctx, head.Published)
}

// head reads the head, and reports whether the database may have lost entries.
func (l *Log) head(ctx context.Context) (head logstore.Head, lost bool, err error) {
	seen := l.view.Load().position
	head, err = l.cfg.Store.Head(ctx)
	if err == nil && (!head.Settled || head.Cluster != l.cluster || l.cfg.Refused != nil && l.cfg.Refused()) {
		err = errFailover
	}
	return head, head.Stale || seen.After(head.Last), err
}

// advance applies the entries up to a published one. The view never goes back.
func (l *Log) advance(ctx context.Context, to position) error {
	if err := l.reading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.reading.Release(1)

	v := *l.view.Load()
	if !to.After(v.position) {
		return nil
	}
	after, newEpoch := v.position, to.Epoch != v.Epoch
	if newEpoch { // a recovery may have inserted entries anywhere
		after = position{}
	}
	rows, entries, err := l.read(ctx, after, to)
	if err != nil {
		return err
	}
	if len(rows) == 0 || rows[len(rows)-1].Position != to {
		return errFailover
	}

	if newEpoch && v.Seq > 0 && !slices.ContainsFunc(entries, func(e entry) bool { return e.position == v.position }) {
		// The others have recovered without this broker, which has served more. Another recovery keeps those ids.
		l.idle.Store(false)
		return cmp.Or(l.cfg.Store.Insert(ctx, l.cfg.Store.Remembered()), errFailover)
	}

	l.cfg.Store.Remember(rows)
	if newEpoch {
		replayed, _ := replay(entries)
		l.view.Store(replayed)
		return nil
	}
	for _, e := range entries {
		v.state.Apply(e.changes...)
	}
	v.position = to
	l.view.Store(&v)
	return nil
}

// read returns the rows in (after, through], and their entries. A damaged row is read from the bucket.
func (l *Log) read(ctx context.Context, after, through position) ([]logstore.Row, []entry, error) {
	rows, err := l.cfg.Store.Read(ctx, after, through)
	if err != nil {
		return nil, nil, err
	}
	var d decoder
	entries := make([]entry, len(rows))
	for i, row := range rows {
		entries[i], err = d.decode(row)
		if errors.Is(err, errDamaged) && l.cfg.Bucket != nil {
			l.cfg.Logger.Warn("row of table registry_entry is damaged: reading its object", "error", err,
				"hint", "check the disks of Postgres")
			if rows[i], err = get(ctx, l.cfg.Bucket, row.Position); err == nil {
				entries[i], err = d.decode(rows[i])
			}
		}
		if err != nil {
			return nil, nil, fmt.Errorf("table registry_entry: %w", err)
		}
	}
	return rows, entries, nil
}

// Notify wakes the job. Call it for each new image of the metadata, whose version rises with every entry.
func (l *Log) Notify() {
	l.idle.Store(false)
	l.wake.Notify()
}

// Job follows other brokers' changes, recovers the log, and completes interrupted changes. Without a Notify or a
// failure it sends no query and no request.
func (l *Log) Job() jobs.Job {
	return jobs.Job{Name: "schema-log", Every: time.Second, MaxBackoff: 10 * time.Second, Wake: l.wake,
		RunOnce: l.follow}
}

func (l *Log) follow(ctx context.Context) error {
	if l.evicted() {
		return jobs.ErrSkipped
	}
	if l.idle.Swap(true) {
		return nil
	}
	head, err := l.catchUp(ctx)
	if err == nil && (!l.isCompared(head) || isAbandoned(head)) {
		head, err = l.lockAndPrepare(ctx)
	}
	if err != nil || head.Last != head.Published {
		l.idle.Store(false)
	}
	return err
}
