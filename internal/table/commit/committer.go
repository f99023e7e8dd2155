// Package commit publishes the files of tables as Iceberg snapshots, and deletes what no snapshot needs. Plan decides
// what a commit writes; a Committer does the I/O and has the jobs. See docs/internals/design/0016-tables.md.
package commit

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/internal/base/jobs"
	"varve/internal/base/lru"
	"varve/internal/base/memory"
	"varve/internal/bucket"
	"varve/internal/inventory/gc"
	"varve/internal/registry/recordkey"
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/work"
	"varve/metadata"
	"varve/tiering"
)

const (
	maxAttempts   = 10
	indexBytes    = 4 << 20 // enough for half a million data files
	footerColumns = 2048    // of the footers that a commit reads at a time
	// maxQueryTime bounds how long files outlast a snapshot that was dropped before the end of its retention.
	maxQueryTime = 6 * time.Hour
)

// Config is what a Committer needs.
type Config struct {
	Self     metadata.BrokerID
	Store    table.Store
	Bucket   tiering.Bucket
	Location func() iceberg.Location // changes when the bucket moves
	Memory   *memory.Pool
	Limits   *work.Limits // for latest-value tables
	// Keys returns a new decoder of a topic's keys, for latest-value tables.
	Keys func(topic metadata.TopicID, name string) (*recordkey.Decoder, error)
	// Topics returns this broker's image, and its topics that ask for a table.
	Topics func() (*metadata.Image, []work.Topic)
	// List lists the tables for the periodic jobs, and may lag (see work.Listing). nil: Store.List.
	List func(context.Context) ([]table.Table, error)
	// Version returns the version of the image in Postgres.
	Version func(context.Context) (int64, error)
	// CheckOwner returns an error unless the bucket says now that it is this cluster's, and Postgres can be trusted.
	CheckOwner func(context.Context) error
	// CheckDatabase is gc.Collector.CheckDatabase.
	CheckDatabase func(context.Context) error
	// Clock is gc.Collector.Now.
	Clock func() (now time.Time, sure bool)

	Grace      time.Duration    // how long an object outlasts the last snapshot that names it
	StandbyLag time.Duration    // varve.metadata.standby.lag.ms
	Now        func() time.Time // nil: time.Now
	Logger     *slog.Logger     // may be nil
}

// A Committer changes the metadata of tables. It is safe for concurrent use, also beside other brokers' Committers. It
// keeps no values of records in memory.
type Committer struct {
	cfg   Config
	gc    gc.Collector
	seed  maphash.Seed
	index *lru.Cache[string, []uint64] // by a manifest's path, the hashes of its files' keys

	auditBudget budget // of one run

	running   *jobs.Partitions[slot]
	turns     sync.Map                       // slot to a channel that its commit closes
	schedules sync.Map                       // slot to schedule, of this broker's tables
	noTables  atomic.Pointer[metadata.Image] // at which the cluster had none
}

// New returns a Committer. It starts nothing: see Jobs.
func New(cfg Config) *Committer {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.List == nil {
		cfg.List = func(ctx context.Context) ([]table.Table, error) { return cfg.Store.List(ctx) }
	}
	c := &Committer{cfg: cfg, seed: maphash.MakeSeed(), index: lru.NewCache[string, []uint64](indexBytes)}
	c.auditBudget = budget{objects: 50 * batchKeys, requests: 2000}
	c.gc = gc.Collector{Bucket: bucket.Of(cfg.Bucket), CheckOwner: cfg.CheckOwner, CheckDatabase: cfg.CheckDatabase,
		Now: cfg.Clock}
	c.running = jobs.NewPartitions(time.Second,
		func(s slot) string { return new(s.table()).Label(c.topicName(s.topic)) })
	return c
}

// An Edit replaces data files.
type Edit struct {
	Add    []table.File  // uploaded, with some or all of the rows of Remove
	Remove []table.File  // live; those of their ranges that neither Add nor Empty has are released
	Empty  []table.Range // stay claimed without a file
	Filled []table.Range // are claimed without a file, and Add has them, too
	// ExpireAll publishes staged files first, leaves only the current snapshot, and dooms without grace what only the
	// others named.
	ExpireAll bool
}

// Commit applies e to the newest version of t, whose Fence must still hold. After an error for which table.IsRefusal
// is false, it may have taken effect.
func (c *Committer) Commit(ctx context.Context, t *table.Table, e Edit) error {
	if e.ExpireAll || !t.Readable() {
		if err := c.Publish(ctx, *t); err != nil {
			return err
		}
	}
	if err := c.commitEdit(ctx, t, e); !errors.Is(err, errMoved) {
		return err
	}
	if err := c.Publish(ctx, *t); err != nil {
		return err
	}
	return c.commitEdit(ctx, t, e)
}

func (c *Committer) commitEdit(ctx context.Context, t *table.Table, e Edit) error {
	return c.retry(ctx, t, func(current *table.Table) error {
		if current.Fence != t.Fence || !current.Readable() {
			return table.ErrFenced
		}
		change, err := c.begin(ctx, current, nil)
		if err == nil {
			_, err = c.apply(ctx, change, e)
		}
		return err
	})
}

// Publish brings the metadata of a table up to date: it repairs it, commits staged files, and expires
// snapshots. It writes nothing if none of that is due.
func (c *Committer) Publish(ctx context.Context, like table.Table) error {
	t, err := c.cfg.Store.Get(ctx, like)
	if err == nil {
		_, err = c.publish(ctx, &t)
	}
	return err
}

func (c *Committer) publish(ctx context.Context, t *table.Table) (seen observation, err error) {
	var check bool
	err = c.retry(ctx, t, func(t *table.Table) error {
		if check || t.Unchecked || t.Stale {
			if err := c.check(ctx, t); err != nil {
				return err
			}
			check = false
		}
		files, change, err := c.beginPublishing(ctx, t)
		if err != nil {
			return err
		}

		v := Version{Metadata: change.Base, Key: t.MetadataKey}
		settings := c.settings(t.Topic)
		if change.Base == nil || len(files) > 0 || needsUpkeep(change, settings) {
			if v, err = c.apply(ctx, change, Edit{Add: files}); err != nil {
				check = errors.Is(err, table.ErrFenced) // if a file was discarded, more may be lost
				return err
			}
		}
		seen = observation{v.Key, t.Revision, settings, nextVisit(v.Metadata, change, settings)}
		return nil
	})
	return seen, err
}

// beginPublishing returns the data files that t's metadata lacks, and what the next version builds on.
func (c *Committer) beginPublishing(ctx context.Context, t *table.Table) ([]table.File, draft, error) {
	files, staged, err := c.unpublished(ctx, t)
	if err != nil {
		return nil, draft{}, err
	}
	change, err := c.begin(ctx, t, staged)
	if !errors.Is(err, errMoved) {
		return files, change, err
	}

	// All metadata is written anew. Postgres does not hear that it is stale, so engines get the old one meanwhile.
	t.Stale = true
	if err := c.check(ctx, t); err != nil {
		return nil, draft{}, err
	}
	return c.beginPublishing(ctx, t)
}

// retry calls attempt with the current version of a table, and again if it was refused because that has changed since.
func (c *Committer) retry(ctx context.Context, of *table.Table, attempt func(*table.Table) error) error {
	done, err := c.admit(ctx, of)
	if err != nil {
		return err
	}
	defer done()

	var tried table.Table
	for range maxAttempts {
		t, getErr := c.cfg.Store.Get(ctx, *of)
		if getErr != nil || t.Fence == tried.Fence && t.MetadataKey == tried.MetadataKey &&
			t.Unchecked == tried.Unchecked {
			return cmp.Or(getErr, err)
		}
		tried = t
		if err = c.repairAfter(ctx, &t, attempt(&t)); !table.IsRefusal(err) {
			break
		}
	}
	return err
}

// unpublished returns the data files that t's metadata lacks, oldest first, and the staged ones among them.
func (c *Committer) unpublished(ctx context.Context, t *table.Table) (files, staged []table.File, _ error) {
	filter := table.Filter{Prefix: t.Prefix(), DataOnly: true, States: []table.State{table.Staged}}
	if !t.Readable() {
		filter.States = append(filter.States, table.Live)
	}
	for o, err := range c.cfg.Store.Objects(ctx, filter) {
		if err != nil {
			return nil, nil, err
		}
		if o.State == table.Staged {
			staged = append(staged, o.File)
		}
		files = append(files, table.File{Key: o.Key, Bytes: o.Bytes, MinTime: o.MinTime})
	}
	slices.SortStableFunc(files, func(a, b table.File) int { return a.MinTime.Compare(b.MinTime) })
	return files, staged, nil
}

// A draft is a Change without its files.
type draft struct {
	Change
	staged []table.File
}

// begin reads what the next version of t builds on, which will publish the staged files.
func (c *Committer) begin(ctx context.Context, t *table.Table, staged []table.File) (draft, error) {
	settings := c.settings(t.Topic)
	d := draft{Change{Table: *t, Location: c.cfg.Location(), Nonce: uuid.New(), Now: c.cfg.Now(),
		Retention: settings.SnapshotRetention}, staged}
	status, err := c.cfg.Store.Lag(ctx, *t)
	if err != nil {
		return d, err
	}
	d.Table.Schema = status.Schema // read after the files, so it has all their columns
	d.Properties = withoutGC(progress(&status, staged))
	if !t.Readable() {
		return d, nil
	}
	if d.Base, err = c.readMetadata(ctx, t); err != nil {
		return d, err
	}
	if !status.Known && len(staged) == 0 { // a change of leaders is no reason to write
		d.Properties = withoutGC(d.Base.Properties)
	}
	return d, nil
}

// errMoved says that the paths in a table's metadata are those of the bucket's former place.
var errMoved = errors.New("the bucket has moved")

func (c *Committer) readMetadata(ctx context.Context, t *table.Table) (*iceberg.Metadata, error) {
	m, err := read(ctx, c.cfg.Bucket, t.MetadataKey, iceberg.ParseMetadata)
	if err == nil && m.Location != tableLocation(c.cfg.Location(), t) {
		return nil, errMoved
	}
	return m, err
}

// apply writes the next version, and makes it the current one.
func (c *Committer) apply(ctx context.Context, d draft, e Edit) (Version, error) {
	v, err := c.plan(ctx, d.Change, e)
	if err != nil {
		return v, err
	}
	if err := c.uploadVersion(ctx, &d.Table, v); err != nil {
		return v, err
	}

	edit := table.Edit{MetadataKey: v.Key, Sequence: v.Metadata.LastSequenceNumber, Add: slices.Clone(e.Add),
		Remove: v.Retired, Empty: e.Empty, Filled: e.Filled, Full: d.Base == nil, Unpin: e.ExpireAll,
		Grace: c.cfg.Grace}
	edit.Kept, edit.Snapshots = describeSnapshots(v.Metadata.Snapshots)
	if edit.Full {
		edit.Add = d.staged // the others are live already
	}
	for key, data := range v.Objects {
		edit.Add = append(edit.Add, table.File{Key: key, Bytes: int64(len(data)), Rows: v.Deletes[key]})
	}
	if e.ExpireAll {
		edit.Grace = 0
	} else if v.Early {
		edit.Grace = c.queryGrace(d.Table.Topic)
	}
	if err = c.cfg.Store.Commit(ctx, d.Table, edit); err != nil {
		// If only the response was lost, these are no intents any more, and stay.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelDelay)
		defer cancel()
		_ = c.cfg.Store.Abandon(ctx, slices.Collect(maps.Keys(v.Objects))...) // else they lapse
	}
	return v, err
}

// queryGrace is how long objects stay whose snapshots are dropped early.
func (c *Committer) queryGrace(topic metadata.TopicID) time.Duration {
	settings := c.settings(topic)
	return c.cfg.Grace + min(settings.SnapshotRetention, maxQueryTime)
}

// plan completes a Change with e and with readers of the bucket, and calls Plan.
func (c *Committer) plan(ctx context.Context, change Change, e Edit) (v Version, err error) {
	if m := change.Base; m != nil && m.Current() != nil {
		change.Manifests, err = read(ctx, c.cfg.Bucket, m.Current().ManifestList, iceberg.ReadManifestList)
		if err != nil {
			return v, err
		}
	}
	if e.ExpireAll || change.Table.Building || change.Table.Successor {
		change.Retention = 0
	}
	if len(e.Add) > 0 {
		change.Add = c.describe(ctx, &change.Table, e.Add)
	}
	removed := map[uint64]bool{}
	for _, f := range e.Remove {
		change.Remove = append(change.Remove, f.Key)
		change.RemovedFrom = append(change.RemovedFrom, f.Sequence)
		removed[maphash.String(c.seed, f.Key)] = true
	}
	change.Unaffected = func(m iceberg.Manifest) bool {
		hashes, known := c.index.Get(m.Path)
		return known && !slices.ContainsFunc(hashes, func(h uint64) bool { return removed[h] })
	}
	change.Entries = func(m iceberg.Manifest) ([]iceberg.Entry, error) {
		entries, err := read(ctx, c.cfg.Bucket, m.Path, iceberg.ReadManifest)
		if len(entries) > smallManifest {
			hashes := make([]uint64, len(entries))
			for i, entry := range entries {
				hashes[i] = maphash.String(c.seed, keyOf(entry.File.Path))
			}
			c.index.Put(m.Path, hashes, int64(8*len(hashes)+2*len(m.Path)))
		}
		return entries, err
	}
	if change.Table.Latest && len(e.Add)+len(e.Remove) > 0 {
		if err := c.resolve(ctx, &change, e.Add); err != nil {
			return v, err
		}
	}
	return Plan(change)
}

// describe yields what the footers of files say, and discards a file whose footer is damaged.
func (c *Committer) describe(ctx context.Context, t *table.Table,
	files []table.File) iter.Seq2[iceberg.DataFile, error] {
	return func(yield func(iceberg.DataFile, error) bool) {
		for chunk := range slices.Chunk(files, min(parallelRequests, 1+footerColumns/countLeaves(t.Schema.Fields))) {
			var reads errgroup.Group
			described := make([]iceberg.DataFile, len(chunk))
			for i, f := range chunk {
				reads.Go(func() error {
					metrics, err := datafile.Metrics(c.Open(ctx, t, f), f.Bytes)
					if errors.Is(err, datafile.ErrDamaged) {
						return c.discardDamaged(ctx, t, f.Key, datafile.ErrDamaged)
					}
					described[i] = iceberg.NewDataFile(c.cfg.Location().Path(f.Key), f.Bytes, metrics)
					return err
				})
			}
			err := reads.Wait()
			for _, f := range described {
				if !yield(f, err) {
					return
				}
			}
		}
	}
}
