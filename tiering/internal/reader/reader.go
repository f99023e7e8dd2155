package reader

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/lru"
	"varve/internal/bucket/objstore"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/tiering/cache"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	// tablesInFlight bounds the bundles on their way, lookupsInFlight the queries of the manifest.
	tablesInFlight  = 16
	lookupsInFlight = 4
	// tableBytes bounds the chunk tables kept in memory: those of some TiB.
	tableBytes = 16 << 20
	// defaultCacheBytes is varve.tier.cache.memory.bytes when it is not set.
	defaultCacheBytes = 64 << 20
)

// Config configures a Reader.
type Config struct {
	Bucket      objstore.Bucket
	MemoryBytes int64       // varve.tier.cache.memory.bytes: for chunks and unreleased slices; at least 16 MiB
	Disk        *cache.Disk // second to memory; nil: none. The caller closes it after the reader
	// FetchRate (remote.log.manager.fetch.max.bytes.per.second) limits what is read from the bucket
	// for consumers. nil: no limit.
	FetchRate Rate
	// Silence is for how long the bucket may send nothing of a segment before a read fails; 0: half
	// a minute.
	Silence    time.Duration
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// A Rate is a limit that may change at any time. Unlike a func, it leaves Config comparable.
type Rate interface {
	// BytesPerSecond returns at least 1. It must be quick.
	BytesPerSecond() int64
}

// Reader reads live segments back. A read is answered from chunks in memory, and never waits.
// Missing chunks are fetched in the background, once for all readers, together with those that a
// sequential reader will want next. Every chunk is checked against the checksum in the chunk table,
// which has a checksum itself. Reader implements fetch.RemoteReader. Close comes after the last
// call.
type Reader struct {
	cfg     Config
	log     *slog.Logger
	catalog *manifest.Catalog
	host    Host
	metrics *readMetrics

	store    *store
	chunks   *chunkCache
	tables   *lru.Cache[uuid.UUID, *segment.Bundle]
	streams  *streams
	searches searchCache

	blockTables    *lru.Cache[uuid.UUID, *segment.Bundle] // nil for a segment without blocks
	blockTableGets *fills[uuid.UUID]

	abortFree *lru.Cache[scanKey, offsetRange] // see scannedChunk.Aborted

	ctx       context.Context // of the fills
	cancel    context.CancelFunc
	running   sync.WaitGroup
	chunkGets *fills[chunkKey]
	tableGets *fills[uuid.UUID]
	rowGets   *fills[metadata.TopicPartition]
	pageGets  *fills[uuid.UUID]
	missing   manifest.MissingObjects
}

// Host is the broker that a Reader serves.
type Host interface {
	TopicName(tp metadata.TopicPartition) string
	BoundsOf(tp metadata.TopicPartition) manifest.LocalBounds
	IsRestorePending() bool
	CountRead(tp metadata.TopicPartition, bytes int)
	CountDownload(tp metadata.TopicPartition, uncompressedBytes int)
	CountFailedRead(tp metadata.TopicPartition)
}

// noHost is the Host of a command, which has no logs.
type noHost struct{}

func (noHost) TopicName(tp metadata.TopicPartition) string { return tp.TopicID.String() }

func (noHost) IsRestorePending() bool { return false }

func (noHost) CountRead(metadata.TopicPartition, int) {}

func (noHost) CountDownload(metadata.TopicPartition, int) {}

func (noHost) CountFailedRead(metadata.TopicPartition) {}

func (noHost) BoundsOf(metadata.TopicPartition) manifest.LocalBounds {
	return manifest.LocalBounds{First: math.MaxInt64}
}

// New returns a reader of the segments in live. host is nil outside a broker.
func New(live *manifest.Catalog, host Host, cfg Config) *Reader {
	if host == nil {
		host = noHost{}
	}
	cfg.Silence = cmp.Or(cfg.Silence, objstore.DefaultSilence)
	r := &Reader{cfg: cfg, log: cfg.Logger, catalog: live, host: host, metrics: newReadMetrics(cfg.Registerer)}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}

	// Reads of the bucket go on without the request that began them, because other
	// consumers may wait for the same bytes. Only Close ends them.
	r.ctx, r.cancel = context.WithCancel(context.Background())

	r.chunks = newChunkCache(cmp.Or(cfg.MemoryBytes, defaultCacheBytes))
	r.chunks.hasDisk = cfg.Disk != nil
	if cfg.FetchRate != nil {
		r.chunks.throttle.Rate = cfg.FetchRate.BytesPerSecond
	}
	r.store = &store{Bucket: cfg.Bucket, silence: cfg.Silence, running: &r.running}
	r.tables = lru.NewCache[uuid.UUID, *segment.Bundle](tableBytes)
	r.abortFree = lru.NewCache[scanKey, offsetRange](maxAbortFree)
	r.streams = newStreams()
	r.searches = newSearchCache()
	r.chunkGets = newFills(r.ctx, &r.running, 0, r.chunks.has) // the cache admits them
	r.tableGets = newFills(r.ctx, &r.running, tablesInFlight, func(id uuid.UUID) bool {
		_, found := r.tables.Get(id)
		return found
	})
	r.blockTables = lru.NewCache[uuid.UUID, *segment.Bundle](blockTableBytes)
	r.blockTableGets = newFills[uuid.UUID](r.ctx, &r.running, tablesInFlight, nil)
	r.rowGets = newFills[metadata.TopicPartition](r.ctx, &r.running, lookupsInFlight, nil)
	r.pageGets = newFills[uuid.UUID](r.ctx, &r.running, lookupsInFlight, nil)
	return r
}

// KeepWanted sets for how long after its last use a chunk keeps its place that nobody has read to its
// end. It comes before the first read.
func (r *Reader) KeepWanted(d time.Duration) { r.chunks.wantedFor = d }

// UsePlainGets makes each chunk and table one GET, however long it takes. It comes before the first read.
func (r *Reader) UsePlainGets() { r.store.plain = true }

// Close ends the reads under way and waits for them.
func (r *Reader) Close() {
	r.cancel()
	r.running.Wait()
}

// Tiered implements fetch.RemoteReader. A new leader asks the manifest first. The range ends at
// the first passed gap, lest somebody takes those records for uploaded.
func (r *Reader) Tiered(ctx context.Context, tp metadata.TopicPartition) (from, to int64, err error) {
	local := r.host.BoundsOf(tp)
	packed, err := r.catalog.EnsurePacked(ctx, tp)
	if err != nil {
		return 0, 0, err
	}
	if gaps := packed.PassedGaps(local.First, local.LogStart); len(gaps) > 0 {
		return packed.From, gaps[0].From, nil
	}
	return packed.From, packed.To, nil
}

// Read implements fetch.RemoteReader. The slice counts for MemoryBytes until it is released. It is
// empty where records are lost for good. OFFSET_OUT_OF_RANGE: the oldest live segment begins behind
// offset.
func (r *Reader) Read(tp metadata.TopicPartition, offset, upTo int64, maxBytes int, minOne bool) (s commitlog.Slice,
	wait <-chan struct{}, err error) {
	return r.ReadFor(nil, tp, offset, upTo, maxBytes, minOne)
}

// ReadFor is Read for the consumer on the connection whose end closes closed. Its partitions take turns if memory has
// no room for a chunk of each. With nil, each partition counts as a consumer of its own.
func (r *Reader) ReadFor(closed <-chan struct{}, tp metadata.TopicPartition, offset, upTo int64, maxBytes int,
	minOne bool) (s commitlog.Slice, wait <-chan struct{}, err error) {
	d := demand{diskGeneration: r.cfg.Disk.Generation()}

	// Nothing can bring these records back, so consumers pass over them.
	if r.catalog.Lost.Has(tp, offset) {
		return s, nil, nil
	}

	local := r.host.BoundsOf(tp)
	rows, wait, err := r.rowsWith(tp, offset)
	if wait != nil || err != nil {
		return s, wait, err
	}
	if offset < rows.From {
		// The consumer must keep its offset if the log start stays (closeGap).
		code := kerr.OffsetOutOfRange
		if offset >= local.LogStart && r.host.IsRestorePending() {
			code = kerr.KafkaStorageError
		}
		return s, nil, kafkaerr.New(code, "the oldest live segment of %s begins at %d, behind %d",
			tp, rows.From, offset)
	}

	// A consumer that gets the records behind a passed gap never comes back for those in it.
	limit := local.Limit(rows, offset, upTo)
	if limit < upTo && limit <= offset {
		return s, nil, kafkaerr.New(kerr.KafkaStorageError, "uploads have passed offset %d of %s", offset, tp)
	}

	// The read is noted before any wait, which must not make the consumer look slow.
	w := r.windowAfter(tp, offset, offset, 0)
	id := consumerID{closed: closed}
	if closed == nil {
		id.stream = w.stream
	}
	r.chunks.ask(id, tp, offset, &d)
	d.class, d.upTo = w.class, limit
	p, e, at, wait, err := r.locate(rows, offset, w, d)
	if e == nil {
		return s, wait, err
	}

	// With minOne the first batch comes whole, however large it is. A consumer would
	// never get past it otherwise.
	left := len(e.data) - at
	if first, _, _ := record.Split(e.data[at:]); first.BaseOffset() < limit && (len(first) <= maxBytes || minOne) {
		s, left, wait = r.collect(&p, e, at, max(maxBytes, len(first)), limit, w.class)
	}

	if s.Bytes > 0 {
		r.chunks.served(d.claim, p.key(), s.End)
	}

	w = r.windowAfter(tp, offset, s.End, s.Bytes)
	if !p.isBlock {
		r.prefetch(p, left, w, d)
	}
	r.metrics.bytes.Add(float64(s.Bytes))
	r.host.CountRead(tp, s.Bytes)
	return s, wait, nil
}

// locate returns the chunk that holds offset, and the position of offset's batch in it. If no batch
// has the offset, because compaction removed it, the next one counts. If the chunk is not in memory,
// locate begins to fetch it and returns wait. If it returns neither e nor wait nor err, there is no
// record at or behind offset.
func (r *Reader) locate(rows *manifest.Index, offset int64, w window, d demand) (p Place, e *entry,
	at int, wait <-chan struct{}, err error) {
	p.all = rows
	if p.Rows, wait, err = orWait(rows.Next(r.loader(rows), offset)); wait != nil || err != nil {
		return p, nil, 0, wait, err
	}
	if p.Table, wait, err = r.table(p.Row()); wait != nil || err != nil {
		return p, nil, 0, wait, err
	}

	for p.Chunk = segment.ChunkOf(p.Table.Chunks, offset) - 1; ; { // next moves to it, or on when the segment is empty
		if ok, wait, err := r.next(&p); !ok {
			return p, nil, 0, wait, err
		}

		if e = r.chunks.get(p.key()); e == nil {
			return r.locateMissing(p, offset, w, d)
		}

		if at = segment.FindBatch(e.data, offset); at < len(e.data) {
			r.metrics.hits.Inc()
			return p, e, at, nil, nil
		}
		r.chunks.finished(e.key) // compaction has removed its last offsets
	}
}

// locateMissing is locate for an offset in p's chunk, which is not in memory.
func (r *Reader) locateMissing(p Place, offset int64, w window, d demand) (_ Place, e *entry, at int,
	wait <-chan struct{}, err error) {
	block, e, at, wait, err := r.locateInBlock(p, offset, d)
	if e != nil {
		r.metrics.hits.Inc()
		return block, e, at, nil, nil
	}
	if wait != nil || err != nil {
		r.metrics.misses.Inc()
		return p, nil, 0, wait, err
	}

	wait, refused, err := r.startLoad(p, d)
	if !refused {
		r.metrics.misses.Inc()
	}
	if !refused && err == nil {
		r.prefetch(p, int(p.chunk().Length), w, d)
	}
	return p, nil, 0, wait, err
}

// table returns what reading a segment takes of its bundle: the chunk table, and the transaction
// index if there is one.
func (r *Reader) table(row *metadata.RemoteSegment) (*segment.Bundle, <-chan struct{}, error) {
	if t, ok := r.tables.Get(row.ID); ok {
		return t, nil, nil
	}

	wait, err := r.tableGets.start(row.ID, func(ctx context.Context) error { return r.loadTables(ctx, row) })
	return nil, wait, err
}

// loadTables brings the tables of row's chunks and blocks into memory.
func (r *Reader) loadTables(ctx context.Context, row *metadata.RemoteSegment) error {
	b, err := r.fetchBundle(ctx, r.store, row, segment.FetchForReading)

	// The bytes of the segment can stand in for a lost index. They do not tell which
	// transactions were aborted, so a segment with such transactions needs its index.
	if errors.Is(err, objstore.ErrNotFound) && !row.HasTxnIndex && !segment.IsWithdrawn(row) {
		b, err = r.tableOfBytes(row, err)
	}
	if err != nil {
		return r.failed(row, err)
	}

	const fixedBytes, entryBytes = 512, segment.ChunkEntryBytes + 8
	if row.LogBytes > segment.MaxBlockBytes {
		r.blockTables.Put(row.ID, segment.BlockTable(b), int64(fixedBytes+len(b.Blocks)*entryBytes))
	}
	r.tables.Put(row.ID, &segment.Bundle{Chunks: b.Chunks, StoredEnds: b.StoredEnds, TxnIndex: b.TxnIndex},
		int64(fixedBytes+len(b.Chunks)*entryBytes+len(b.TxnIndex)))
	return nil
}

// chunk returns the bytes of p's chunk.
func (r *Reader) chunk(p Place) ([]byte, <-chan struct{}, error) {
	if e := r.chunks.get(p.key()); e != nil {
		return e.data, nil, nil
	}
	wait, _, err := r.startLoad(p, demand{class: classSearch, diskGeneration: noGeneration})
	return nil, wait, err
}

// CachedBytes returns how much of a live segment is in memory or in the disk cache. It returns 0 if
// this reader does not have the segment's chunk table, and never asks the bucket.
func (r *Reader) CachedBytes(row *metadata.RemoteSegment) (bytes int64) {
	table, found := r.tables.Get(row.ID)
	if !found {
		return 0
	}
	for i, chunk := range table.Chunks {
		key := keyOf(table, row, i)
		if r.chunks.has(key) || r.cfg.Disk.Has(key) || r.cfg.Disk.IsPinned(PinnedKey(row, i)) {
			bytes += int64(chunk.Length)
		}
	}
	return bytes
}
