// Package publish keeps an entry in AWS Glue for each table, which points to its current metadata file. It only follows
// the tables: no commit, expiry or erasure waits for it, and it stores nothing in Postgres but its errors. See
// docs/internals/design/0016-tables.md.
package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"sync"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/glue"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

// ErrorJob is the table.JobError.Job of a failure to publish.
const ErrorJob = "publish"

const (
	interval = time.Second
	// recheckAfter is when Glue is read again although nothing has changed here. Others may have changed it.
	recheckAfter = 5 * time.Minute
	concurrency  = 8
	maxAttempts  = 3 // after conflicts
)

// A Catalog is a database of Glue. *glue.Client says what the methods do.
type Catalog interface {
	Get(ctx context.Context, name string) (*glue.Table, error)
	List(ctx context.Context, visit func(*glue.Table)) error
	Create(context.Context, glue.Table) error
	Update(context.Context, glue.Table) error
	Delete(ctx context.Context, name string) error
}

// A Store is the part of table.Store that a Publisher uses.
type Store interface {
	Get(ctx context.Context, like table.Table) (table.Table, error)
	ReportError(ctx context.Context, t table.Table, job, message string) error
}

// Config is what a Publisher needs.
type Config struct {
	Self    metadata.BrokerID
	Catalog Catalog
	Store   Store
	Image   func() *metadata.Image
	// List lists the tables, and may lag (see work.Listing).
	List func(context.Context) ([]table.Table, error)
	// Location changes when the bucket moves. It fails if Glue's engines cannot read the bucket.
	Location func() (iceberg.Location, error)
	// CheckOwner returns an error unless the bucket says now that it is this cluster's, and Postgres can be trusted.
	CheckOwner func(context.Context) error
	Now        func() time.Time
	Logger     *slog.Logger
}

// A Publisher has the jobs. It is safe for concurrent use.
type Publisher struct {
	cfg     Config
	running *jobs.Partitions[slot]
	limit   *jobs.Limit

	swept sweep // belongs to the job that removes entries

	mu struct {
		sync.Mutex
		sent map[slot]sent
	}
}

// A version has all that makes an entry outdated.
type version struct {
	name, metadataKey string
	schema            int
	location          iceberg.Location
}

// sent is what this broker has last found in Glue, or put there.
type sent struct {
	version
	at time.Time
}

// New returns a Publisher.
func New(cfg Config) *Publisher {
	p := &Publisher{cfg: cfg, limit: jobs.NewLimit(concurrency)}
	p.running = jobs.NewPartitions(interval, p.topicName)
	p.mu.sent = map[slot]sent{}
	return p
}

// Jobs returns the periodic work.
func (p *Publisher) Jobs() []jobs.Job {
	return []jobs.Job{{
		Name: "table-publish", Every: interval, RunOnce: p.Publish,
		Warning:  "tables cannot be published to Glue",
		Hint:     "queries through Glue fail once their metadata file is deleted; see varve table describe",
		Recovery: "tables are published to Glue again",
	}, {
		Name: "table-unpublish", Every: 2 * interval, Scope: jobs.Controller, MaxBackoff: time.Minute,
		RunOnce: p.Unpublish, Standby: p.forgetSweep,
		Warning:  "the entries of deleted tables cannot be removed from Glue",
		Hint:     "check that the database exists, and that the brokers have glue:GetTables and glue:DeleteTable",
		Recovery: "the entries of deleted tables are removed from Glue again",
	}}
}

// Failing returns the number of this broker's tables whose last attempt has failed.
func (p *Publisher) Failing() int { return p.running.Failing() }

func (p *Publisher) topicName(id slot) string {
	if topic := p.cfg.Image().Topics[id.topic]; topic != nil {
		return topic.Name
	}
	return id.topic.String()
}

// Publish updates the entries of the tables that this broker commits, where that is due.
func (p *Publisher) Publish(ctx context.Context) error {
	tables, err := p.cfg.List(ctx)
	if err != nil {
		return err
	}
	location, locationErr := p.cfg.Location()

	round, workers := p.running.Round(), table.Workers(p.cfg.Image())
	own := map[slot]bool{}
	for i := range tables {
		t := &tables[i]
		if !isWanted(t) || table.Owner(workers, t.Topic) != p.cfg.Self {
			continue
		}
		own[slotOf(t)] = true
		if t.ServedKey() == "" || !p.isDue(t, location) {
			continue
		}

		round.Go(ctx, p.limit, slotOf(t), 0, func() error {
			if locationErr != nil {
				return p.report(ctx, t, locationErr)
			}
			return p.publish(ctx, t, location)
		})
	}

	p.retainOnly(own)
	return round.Wait(ctx)
}

func versionOf(t *table.Table, location iceberg.Location) version {
	return version{name: nameOf(t), metadataKey: t.ServedKey(), schema: t.Schema.ID, location: location}
}

func (p *Publisher) isDue(t *table.Table, location iceberg.Location) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.mu.sent[slotOf(t)]
	return last.version != versionOf(t, location) || p.cfg.Now().Sub(last.at) >= recheckAfter
}

func (p *Publisher) retainOnly(own map[slot]bool) {
	p.running.RetainOnly(func(id slot) bool { return own[id] })

	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mu.sent, func(id slot, _ sent) bool { return !own[id] })
}

// publish brings the entry of t up to date, and records how that went.
func (p *Publisher) publish(ctx context.Context, t *table.Table, location iceberg.Location) error {
	id := slotOf(t)
	p.mu.Lock()
	_, wasSound := p.mu.sent[id]
	delete(p.mu.sent, id)
	p.mu.Unlock()

	v, err := p.update(ctx, t, location)
	for attempt := 1; attempt < maxAttempts && errors.Is(err, glue.ErrConflict); attempt++ {
		v, err = p.update(ctx, t, location)
	}
	if errors.Is(err, errNotServed) {
		return nil
	}

	// Postgres may have an earlier failure, also of another broker.
	if err != nil || !wasSound {
		err = p.report(ctx, t, err)
	}
	if err != nil {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.sent[id] = sent{v, p.cfg.Now()}
	return nil
}

// report shows failure in the description of t, or clears that for nil. It returns failure, or else its own error.
func (p *Publisher) report(ctx context.Context, t *table.Table, failure error) error {
	var message string
	if failure != nil {
		message = failure.Error()
	}
	return cmp.Or(failure, p.cfg.Store.ReportError(ctx, *t, ErrorJob, message))
}

// errNotServed means that a table has changed since it was listed. A later run sees how.
var errNotServed = errors.New("the table cannot be served under this name")

// update returns the version that Glue has afterwards.
//
// It reads the entry before the table, and Glue refuses the write if the entry has changed since. So a former committer
// cannot move the entry back. Sequence numbers would not tell that: restores and rebuilds make them jump.
func (p *Publisher) update(ctx context.Context, listed *table.Table, location iceberg.Location) (version, error) {
	old, err := p.cfg.Catalog.Get(ctx, nameOf(listed))
	isNew := errors.Is(err, glue.ErrNotFound)
	if isNew {
		old = &glue.Table{}
	} else if err != nil {
		return version{}, err
	} else if err := p.checkName(ctx, listed, old); err != nil {
		return version{}, err
	}

	t, err := p.holder(ctx, slotOf(listed), nameOf(listed))
	if err != nil {
		return version{}, err
	}
	if t == nil || t.ServedKey() == "" {
		return version{}, errNotServed
	}

	entry := entryOf(t, p.cfg.Image().ClusterID, location, old)
	if reflect.DeepEqual(&entry, old) {
		return versionOf(t, location), nil
	}

	// A cluster that was restored elsewhere has the same id.
	if err := p.cfg.CheckOwner(ctx); err != nil {
		return version{}, err
	}
	if isNew {
		return versionOf(t, location), p.cfg.Catalog.Create(ctx, entry)
	}
	if hasForeignCommit(old) {
		p.cfg.Logger.Warn("another program has committed to a table in Glue, which is overwritten",
			"topic", t.Label(t.TopicName), "hint", "tables are read-only: take glue:UpdateTable from that program")
	}
	return versionOf(t, location), p.cfg.Catalog.Update(ctx, entry)
}

// checkName returns an error unless t may replace an entry.
func (p *Publisher) checkName(ctx context.Context, t *table.Table, entry *glue.Table) error {
	if !isOfCluster(entry, p.cfg.Image().ClusterID) {
		return fmt.Errorf("the table %s in Glue is not this cluster's: delete it there, or name another database in %s",
			entry.Name, config.TableGlue)
	}
	if holderOf(entry) == slotOf(t) {
		return nil
	}

	other, err := p.holder(ctx, holderOf(entry), entry.Name)
	if other == nil {
		return err
	}
	// The other topic's name may be none that the reader of this message may see.
	return fmt.Errorf("another topic's table has the name %s in Glue, and its parameter %s says which: "+
		"disable one of the two tables, or query this one through Varve's catalog", entry.Name, topicNameParameter)
}

// holder returns the current table in a slot if it is to have the entry of this name, and otherwise nil.
func (p *Publisher) holder(ctx context.Context, id slot, name string) (*table.Table, error) {
	t, err := p.cfg.Store.Get(ctx, id.table())
	if errors.Is(err, table.ErrNotFound) {
		return nil, nil
	}
	if err != nil || !isWanted(&t) || nameOf(&t) != name {
		return nil, err
	}
	return &t, nil
}
