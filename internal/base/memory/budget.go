package memory

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// maxShare bounds the default shares of a large machine, whose memory serves better as page cache.
const maxShare = 1 << 30

// Config of a Budget, in bytes. A share that is not positive is derived from Limit.
type Config struct {
	Limit        int64
	RequestBytes int64                 // queued.max.request.bytes
	HistoryBytes int64                 // varve.tier.cache.memory.bytes
	Registerer   prometheus.Registerer // may be nil
}

// A Budget has the shares of one broker. Together they are 26/32 of the limit: the rest is for
// connections, partitions and garbage. The zero Budget limits nothing.
type Budget struct {
	// Requests and LargeRequests are apart, so that a few huge requests hold up no ordinary ones.
	Requests, LargeRequests *Pool
	Decompression           *Pool // of produced batches, and their recompression
	Console                 *Pool // batches that the console decodes
	Shipping                *Pool // tail objects on their way to the bucket
	DeadLetters             *Pool // records on their way to a dead-letter topic
	Responses               *Pool // unsent records from the bucket, which are a part of HistoryBytes
	ShareSessions           *Pool // sessions of share consumers
	ShareWindows            *Pool // delivery states of share partitions
	Schemas                 *Pool // the schema registry; its parsed schemas take half as much in addition
	RegistryRequests        *Pool // large bodies, apart so that they hold up no producer; taken from the rest
	TableReads              *Pool // files on their way to query engines; taken from the rest
	Erasure                 *Pool // segments that erasures read; taken from the rest
	// TableFresh and TableHistory are apart, so that new records never wait for history or rewrites. Both are taken
	// from the rest, and only while a file of a table is written.
	TableFresh, TableHistory *Pool
	TableCommit              *Pool // metadata of tables, while it is written; taken from the rest
	KeyFilters               *Pool // while they are built and uploaded; taken from the rest
	Mirrors                  *Pool // responses of their sources; taken from the rest
	Uploads                  *Pool // buffers and indexes of segments; taken from the rest
	// ReplicationPuts and ReplicationGets have the objects of replication through the bucket; taken from the rest.
	ReplicationPuts, ReplicationGets *Pool

	HistoryBytes int64 // chunks from the bucket: cached, read ahead, or unsent
	TailBytes    int64 // the newest bytes of all logs

	OffsetsTopicBytes int64 // the keys of __consumer_offsets; taken from the rest, and only while it is read
	FollowerBytes     int64 // responses to this broker's followers; taken from the rest
	CompactionBytes   int64 // the keys of a pass; taken from the rest
}

// NewBudget divides the limit, and registers the metrics of the shares.
func NewBudget(cfg Config) Budget {
	share := func(configured, divisor int64) int64 {
		if configured > 0 {
			return configured
		}
		return min(cfg.Limit/divisor, maxShare)
	}
	requests := share(cfg.RequestBytes, 8)
	history := share(cfg.HistoryBytes, 4)
	if cfg.HistoryBytes <= 0 {
		// No page cache has what is read from the bucket, so this share goes on growing, at half the rate.
		history += max(cfg.Limit-4*maxShare, 0) / 8
	}

	f := promauto.With(cfg.Registerer)
	f.NewGauge(prometheus.GaugeOpts{Name: "varve_memory_limit_bytes",
		Help: "The memory budget: the least of GOMEMLIMIT, the cgroup's limit and the machine's memory."}).
		Set(float64(cfg.Limit))
	return Budget{
		Requests:      newMeasuredPool(f, "requests", requests/2),
		LargeRequests: newMeasuredPool(f, "large_requests", requests/2),
		Decompression: newMeasuredPool(f, "decompression", share(0, 16)),
		Console:       newMeasuredPool(f, "console", share(0, 16)),
		Shipping:      newMeasuredPool(f, "shipping", share(0, 32)),
		DeadLetters:   newMeasuredPool(f, "dead_letters", share(0, 64)),
		Responses:     newMeasuredPool(f, "responses", history/2),
		ShareSessions: newMeasuredPool(f, "share_sessions", share(0, 64)),
		ShareWindows:  newMeasuredPool(f, "share_windows", share(0, 16)),
		Schemas:       newMeasuredPool(f, "schemas", share(0, 16)),
		HistoryBytes:  history,
		TailBytes:     share(0, 16),

		OffsetsTopicBytes: share(0, 32),
		FollowerBytes:     share(0, 32),
		CompactionBytes:   share(0, 16),
		Uploads:           newMeasuredPool(f, "uploads", share(0, 16)),
		RegistryRequests:  newMeasuredPool(f, "registry_requests", share(0, 64)),
		Mirrors:           newMeasuredPool(f, "mirrors", share(0, 32)),
		ReplicationPuts:   newMeasuredPool(f, "replication_puts", share(0, 32)),
		ReplicationGets:   newMeasuredPool(f, "replication_gets", share(0, 32)),
		Erasure:           newMeasuredPool(f, "erasure", share(0, 32)),
		KeyFilters:        newMeasuredPool(f, "key_filters", share(0, 16)),
		TableReads:        newMeasuredPool(f, "table_reads", share(0, 64)),
		TableFresh:        newMeasuredPool(f, "table_fresh", share(0, 32)),
		TableCommit:       newMeasuredPool(f, "table_commit", share(0, 32)),
		TableHistory:      newMeasuredPool(f, "table_history", share(0, 32)),
	}
}

func newMeasuredPool(f promauto.Factory, name string, limit int64) *Pool {
	p := NewPool(limit)
	labels := prometheus.Labels{"pool": name}
	gauge := func(name, help string, value func() int64) {
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels},
			func() float64 { return float64(value()) })
	}
	gauge("varve_memory_pool_limit_bytes", "A pool's share of the memory budget.", func() int64 { return limit })
	gauge("varve_memory_pool_used_bytes", "Bytes reserved in a pool.", p.used.Load)
	gauge("varve_memory_pool_waiters", "Requests that wait for memory of a pool.", p.waiting.Load)
	f.NewCounterFunc(prometheus.CounterOpts{Name: "varve_memory_pool_wait_seconds_total", ConstLabels: labels,
		Help: "Time that requests have waited for memory of a pool."},
		func() float64 { return time.Duration(p.waited.Load()).Seconds() })
	return p
}
