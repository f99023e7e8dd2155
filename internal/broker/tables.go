package broker

import (
	"sync/atomic"

	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/work"
	"varve/metadata"
	"varve/tiering"
)

// tables has the components of Iceberg tables. They are nil without a bucket.
type tables struct {
	limits *work.Limits
	work   table.Work
	jobs   []jobs.Job
	topics atomic.Pointer[tableTopics]

	newErasure func(table.ErasureRequest) table.Erasure

	committer *commit.Committer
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
	b.tables.limits = &work.Limits{Memory: b.memory.TableHistory, Dir: b.emptiestDir,
		Rate: func() int64 { return b.current().TableRateBytes }}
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

// emptiestDir returns the working log directory with the most bytes above its reserve; free is -1 if there is none.
func (b *broker) emptiestDir() (path string, free int64) {
	free = -1
	for _, d := range b.dirs {
		total, usable := diskspace.Space(d.Path())
		minFree := tiering.MinFree(b.cfg.LogDirFreeMinBytes, total)
		usable += min(diskspace.Of(d.Path()).Status().CachedBytes(), minFree/2) // local copies make way
		if spare := usable - minFree; spare > free && d.Failure() == nil {
			path, free = d.Path(), spare
		}
	}
	return path, free
}
