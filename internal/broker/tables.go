package broker

import (
	"sync/atomic"

	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/feed"
	"varve/internal/table/glue"
	"varve/internal/table/publish"
	"varve/internal/table/work"
	"varve/metadata"
)

// tables has the components of Iceberg tables. They are nil without a bucket.
type tables struct {
	limits  *work.Limits
	listing *work.Listing
	work    table.Work
	jobs    []jobs.Job
	topics  atomic.Pointer[tableTopics]

	newErasure func(table.ErasureRequest) table.Erasure

	committer *commit.Committer
	feed      *feed.Feed

	// These are nil unless tables are published.
	glue      *glue.Client
	publisher *publish.Publisher
}

type tableTopics struct {
	image  *metadata.Image
	topics []work.Topic
}

// wireTables builds what keeps tables up to date.
func (b *broker) wireTables() {
	if b.bucket == nil {
		return
	}
	b.tables.limits = &work.Limits{Memory: b.memory.TableHistory, Dir: b.disks.Emptiest, Disk: b.disks.Ledger(),
		Rate: func() int64 { return b.current().TableRateBytes }}
	b.tables.listing = &work.Listing{Read: b.store.Tables().List, Topics: b.imageAndTableTopics}
	b.wireCommitter()
	b.wireTableFeed()
	b.wireRewriter()
}

// tableTopics returns the topics that have tables. Callers share the result.
func (b *broker) tableTopics() []work.Topic {
	im, cached := b.publisher.Image(), b.tables.topics.Load()
	if cached == nil || cached.image != im {
		cached = &tableTopics{im, work.Topics(im, b.current())}
		b.tables.topics.Store(cached)
	}
	return cached.topics
}
