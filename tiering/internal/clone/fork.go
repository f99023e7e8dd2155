package clone

import (
	"bytes"
	"context"
	"hash/crc32"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/reader"
	"varve/tiering/internal/segment"
)

// A fork has the records of a partition below some offset. It shares the objects of the segments
// before that, and of the last one all batches that lie wholly below the offset (see shared.go).
// Only a batch that the offset divides, and the markers that abort open transactions, are written
// to a segment of its own (an ending). Without these, nothing is written.
//
// Compaction may have removed the last records below the offset. Then the ending gets an empty
// batch in their place: a consumer that reads to the end has to arrive at the offset.

// A Forker finds out what forks have of the partitions of one bucket. Its methods are safe for
// concurrent use. Close comes after the last call.
type Forker struct {
	bucket     objstore.Bucket
	catalog    *manifest.Catalog
	reader     *reader.Reader
	ends       *manifest.EndReader // a pointer keeps the released type comparable
	remembered time.Duration
}

// NewForker returns a Forker. remembered is for how long brokers remember producers that are silent
// (producer.id.expiration.ms).
func NewForker(b objstore.Bucket, m manifest.Manifest, remembered time.Duration) *Forker {
	live := manifest.NewCatalog(m)
	r := reader.New(live, nil, reader.Config{Bucket: b})
	r.UsePlainGets() // no consumer waits for these reads
	return &Forker{b, live, r, &manifest.EndReader{Bucket: b, Segments: m}, remembered}
}

// Close ends the reads under way.
func (f *Forker) Close() { f.reader.Close() }

// Segments lists the live segments of a partition, by offset. Those of a compacted log are all of
// one copy.
func (f *Forker) Segments(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	// A new copy may become live between two pages. None has if the next listing is the same.
	var before []uuid.UUID
	for {
		rows, err := f.catalog.Load(ctx, tp)
		if err != nil || len(rows) < manifest.CatalogPage || !manifest.IsCopy(rows, 0) {
			return rows, err
		}
		ids := manifest.IDsOf(rows)
		if slices.Equal(before, ids) {
			return rows, nil
		}
		before = ids
	}
}

// A Branch is what a fork has of a partition: segments that it shares, and perhaps an ending.
type Branch struct {
	Copies []metadata.SegmentCopy // by offset; the ending is the last one
	ending *segment.Built         // nil: there is none
	limit  int64                  // of CompactedTo: a log has to reach that far
}

// Branch returns what topic fork, which is called name, has of a partition with the live or held
// segments rows: the records in [start, end). Nothing is written yet.
//
// Transactions that are open at end count as aborted in the fork, whatever becomes of them in the
// original. So the branch may end with their markers, behind end.
func (f *Forker) Branch(ctx context.Context, rows []metadata.RemoteSegment, start, end int64, fork metadata.TopicID,
	name string) (*Branch, error) {
	whole := end >= manifest.TieredEnd(rows)
	rows = rows[manifest.SegmentOf(rows, start):]
	if n := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return r.BaseOffset >= end }); n >= 0 {
		rows = rows[:n]
	}
	if len(rows) == 0 || start >= end {
		return &Branch{}, nil
	}

	last := &rows[len(rows)-1]
	out := &Branch{limit: min(end, last.EndOffset)}
	for i := range rows[:len(rows)-1] {
		out.share(&rows[i], rows[i], fork)
	}

	// A fork ends with a part only if no transaction is open there. That spares reading the part.
	if whole && segment.IsPart(last) {
		out.share(last, *last, fork)
		return out, nil
	}

	state, err := f.ends.Read(ctx, rows)
	if err != nil {
		return nil, err
	}
	c, err := f.cut(ctx, rows, state, min(end, last.EndOffset))
	if err != nil {
		return nil, err
	}
	if err := c.shareBatches(); err != nil {
		return nil, err
	}
	if c.shared.LogBytes > 0 {
		out.share(last, c.shared, fork)
	}

	epochs := segment.EpochsBelow(state.Epochs, c.end)
	c.fillEnd(epochs)
	if err := c.abortOpen(epochs); err != nil || len(c.log) == 0 {
		return out, err
	}
	return out, out.end(last, c, epochs, fork, name)
}

// rowOf returns row as a new segment of the fork.
func (b *Branch) rowOf(row metadata.RemoteSegment, fork metadata.TopicID) metadata.RemoteSegment {
	row.ID = uuid.New()
	row.TopicPartition.TopicID = fork
	row.CompactedTo = min(row.CompactedTo, b.limit)
	if row.State == metadata.SegmentDoomed {
		row.State, row.Reason = metadata.SegmentLive, ""
	}
	return row
}

// share adds a segment whose objects the fork shares. part is what it has of them.
func (b *Branch) share(row *metadata.RemoteSegment, part metadata.RemoteSegment, fork metadata.TopicID) {
	part = b.rowOf(part, fork)
	part.Shares = row.Objects()
	part.StoredBytes, part.StorageClass = 0, ""
	b.Copies = append(b.Copies, metadata.SegmentCopy{From: *row, To: part})
}

// A cut is the last segment of a branch in two parts.
type cut struct {
	shared metadata.RemoteSegment // the first batches; without any, LogBytes is 0
	base   int64                  // where log begins
	log    []byte                 // the batches behind the shared ones
	intact int                    // how many of the first bytes of log are as in the object
	end    int64                  // behind them
	before []byte                 // producer snapshot at base; nil: no transaction is near
}

// cut cuts the last of rows at offset end, and shares whole chunks only. It also finds the producer
// snapshot where these end, which tells of the transactions that are open there. state is that behind rows.
func (f *Forker) cut(ctx context.Context, rows []metadata.RemoteSegment, state manifest.EndState,
	end int64) (*cut, error) {
	row := &rows[len(rows)-1]
	c := &cut{shared: *row, base: row.EndOffset, end: end}

	// The fork shares the whole object. The bundle mostly has the snapshot at its end. If not, the
	// segment is from the middle of a compacted log, and may also lack its last records.
	if row.EndOffset == end && !segment.IsPart(row) && !state.MayLackOpen {
		c.before = state.Producers
		return c, nil
	}

	err := f.cutChunk(ctx, rows, end, c)
	if err != nil {
		return nil, err
	}
	if c.base == row.EndOffset && !segment.IsPart(row) {
		c.before, err = f.producersBehind(ctx, rows)
		return c, err
	}

	// No bundle has a snapshot from the middle of an object. To make one, cut has to read the
	// shared chunks. So it makes one only if a transaction may be open.
	if near, err := f.transactionsNear(ctx, rows, state, c); err != nil || !near {
		return c, err
	}
	c.before, err = f.producersBehind(ctx, rows[:len(rows)-1])
	if err == nil && c.shared.LogBytes > 0 {
		c.before, err = segment.ProducersAfter(ctx, f.bucket, row, c.shared.LogBytes, c.before)
	}
	return c, err
}

// cutChunk cuts the last of rows in the chunk that has the last offset below end. It leaves c as it
// is if the segment has a batch that ends there, and nothing behind it.
func (f *Forker) cutChunk(ctx context.Context, rows []metadata.RemoteSegment, end int64, c *cut) error {
	row := &rows[len(rows)-1]
	table, err := f.reader.Table(ctx, row)
	if err != nil {
		return err
	}
	if len(table.Chunks) == 0 {
		c.shareChunks(row.BaseOffset, nil)
		return nil
	}

	p := reader.Place{Rows: rows, Segment: len(rows) - 1, Table: table, Chunk: segment.ChunkOf(table.Chunks, end-1)}
	data, err := f.reader.Chunk(ctx, p)
	if err != nil {
		return err
	}

	// The fork shares that chunk, too, if its last batch and its offsets end at the cut.
	if next := p.Chunk + 1; endOfBatches(data) == end {
		if next == len(table.Chunks) && row.EndOffset == end {
			return nil
		}
		if next < len(table.Chunks) && table.Chunks[next].FirstOffset == end {
			c.shareChunks(end, table.Chunks[:next])
			return nil
		}
	}

	// Segments follow each other without a gap, also where the first batch is missing.
	base := row.BaseOffset
	if p.Chunk > 0 {
		base = table.Chunks[p.Chunk].FirstOffset
	}
	c.shareChunks(base, table.Chunks[:p.Chunk])
	c.log, c.intact, err = batchesBelow(data, end)
	return err
}

// shareChunks has c share only these chunks. Its log begins behind them, at offset base.
func (c *cut) shareChunks(base int64, shared []segment.Chunk) {
	c.base = base
	c.shared.EndOffset = base
	c.shared.LogBytes = segment.SizeOf(shared)
	c.shared.LogCRC32C = segment.JoinedCRC(shared)
	c.shared.MaxTimestamp = -1
	for i := range shared {
		c.shared.MaxTimestamp = max(c.shared.MaxTimestamp, shared[i].MaxTimestamp)
	}
}

// shareBatches has c share the intact batches of its log, too. The log then begins behind them.
func (c *cut) shareBatches() error {
	if c.intact == 0 {
		return nil
	}
	batches := c.log[:c.intact]
	x, err := commitlog.MakeIndexes(bytes.NewReader(batches), int64(c.intact), c.base, c.before, IndexInterval)
	if err != nil {
		return err
	}
	c.before = x.ProducerSnapshot
	c.base = endOfBatches(batches)

	c.shared.LogCRC32C = crc32.Update(c.shared.LogCRC32C, objstore.Castagnoli, batches)
	c.shared.LogBytes += int64(c.intact)
	c.shared.EndOffset = c.base
	c.shared.MaxTimestamp = max(c.shared.MaxTimestamp, segment.NewestOfBatches(batches))
	c.log = c.log[c.intact:]
	c.intact = 0
	return nil
}

// endOfBatches returns the offset behind the last batch in data, 0 if there is none.
func endOfBatches(data []byte) (end int64) {
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		end = b.LastOffset() + 1
	}
	return end
}

// fillEnd adds an empty batch if no batch has the last offset of c. epochs is the history up to
// there.
func (c *cut) fillEnd(epochs []commitlog.EpochEntry) {
	if max(c.base, endOfBatches(c.log)) == c.end {
		return
	}
	one := record.NewBuilder()
	one.Add(-1, nil, nil)
	b := record.Empty(one.Build())
	b.SetBaseOffset(c.end - 1)
	b.SetLeaderEpoch(max(0, segment.EpochAt(epochs, c.end-1)))
	c.log = append(c.log, b...)
}

// batchesBelow returns the batches in data with the records below offset end. The one that has both
// those and others is cut, and compressed again. intact is the size of the batches before that one.
func batchesBelow(data []byte, end int64) (out []byte, intact int, err error) {
	for intact < len(data) {
		b, _, err := record.Split(data[intact:])
		if err != nil {
			return nil, 0, err
		}
		if b.BaseOffset() >= end {
			break
		}
		if b.LastOffset() >= end {
			b, err = record.Before(b, end)
			return slices.Concat(data[:intact], b), intact, err
		}
		intact += len(b)
	}

	// The caller appends to the result, and data belongs to the cache.
	return slices.Clone(data[:intact]), intact, nil
}

// transactionsNear reports whether a transaction may be open where c ends. If none is, nobody has
// to read the segment for those that are. Such a transaction has records in c's log, or was open
// where the last of rows begins, or began in the chunks that c shares.
func (f *Forker) transactionsNear(ctx context.Context, rows []metadata.RemoteSegment, state manifest.EndState,
	c *cut) (bool, error) {
	for b, rest, err := record.Split(c.log); err == nil; b, rest, err = record.Split(rest) {
		if b.Transactional() {
			return true, nil
		}
	}

	if len(rows) > 1 {
		before, err := f.ends.Read(ctx, rows[:len(rows)-1])
		if err != nil || before.MayLackOpen || segment.IsOpenBelow(before.Producers, c.end) {
			return true, err
		}
	}
	if c.shared.LogBytes == 0 {
		return false, nil
	}

	// A transaction that began in the segment's chunks has
	// its marker there, or is open at its end: the producers known there tell, unless they were
	// forgotten by then. Much less time than that leaves room for clocks that differ.
	row := &rows[len(rows)-1]
	if row.CreatedAt.Sub(time.UnixMilli(c.shared.MaxTimestamp)).Abs() > f.remembered/4 {
		return true, nil
	}
	producers, err := commitlog.ReadSnapshot(state.Producers)
	if err != nil {
		return true, segment.BrokenIdx(row, err)
	}

	// The last segment of a fork has no producers, but may have transactions, and others may lack some.
	known := len(state.Producers) > 0 && !state.MayLackOpen
	return !known || slices.ContainsFunc(producers, func(p commitlog.ProducerInfo) bool {
		return openThere(p) || p.CoordinatorEpoch >= 0
	}), nil
}

// producersBehind returns a snapshot with all transactions that are open behind rows.
func (f *Forker) producersBehind(ctx context.Context, rows []metadata.RemoteSegment) ([]byte, error) {
	ends := *f.ends
	ends.AllOpen = true
	state, err := ends.Read(ctx, rows)
	return state.Producers, err
}

// openThere reports whether a producer has a transaction open.
func openThere(p commitlog.ProducerInfo) bool { return p.TxnStartOffset >= 0 }

// AbortUncommitted adds the markers of the transactions that are open at the end of c. Consumers pass over
// all records of such a producer up to its marker: without one, they would never see what it writes
// to the fork. epochs is the history up to there.
func (c *cut) abortOpen(epochs []commitlog.EpochEntry) error {
	x, err := c.indexes()
	if err != nil {
		return err
	}
	producers, err := commitlog.ReadSnapshot(x.ProducerSnapshot)
	if err != nil {
		return err
	}

	for _, p := range producers {
		if p.TxnStartOffset < 0 {
			continue
		}
		b := record.NewMarker(p.ProducerID, p.Epoch, record.Marker{CoordinatorEpoch: max(0, p.CoordinatorEpoch)},
			p.LastTimestamp)
		b.SetBaseOffset(c.end)
		b.SetLeaderEpoch(max(0, segment.EpochAt(epochs, c.end)))
		c.log = append(c.log, b...)
		c.end++
	}
	return nil
}

// indexes returns the indexes of c's log.
func (c *cut) indexes() (commitlog.Indexes, error) {
	return commitlog.MakeIndexes(bytes.NewReader(c.log), int64(len(c.log)), c.base, c.before, IndexInterval)
}

// end adds the ending, whose records are those of c. row is the segment that was cut.
func (b *Branch) end(row *metadata.RemoteSegment, c *cut, epochs []commitlog.EpochEntry, fork metadata.TopicID,
	name string) error {
	x, err := c.indexes()
	if err != nil {
		return err
	}

	to := b.rowOf(*row, fork)
	to.BaseOffset = c.base
	to.EndOffset = c.end
	to.LogBytes = int64(len(c.log))

	// Without a producer snapshot, the fork knows no producers: what they sent to the original says
	// nothing of what they send to the fork.
	src := segment.Source{Log: bytes.NewReader(c.log), Bundle: segment.Bundle{Topic: name, Segment: to, Index: x.Index,
		TimeIndex: x.TimeIndex, TxnIndex: x.TxnIndex, LeaderEpochs: epochs}}

	// A restore from a backup that does not know the fork must not make a topic of its end alone.
	if n := len(b.Copies); n > 0 {
		src.Copy = []uuid.UUID{b.Copies[n-1].To.ID, to.ID}
	}
	if b.ending, err = segment.Build(src); err != nil {
		return err
	}
	b.Copies = append(b.Copies, metadata.SegmentCopy{From: *row, To: sizedRow(b.ending)})
	return nil
}

// IndexInterval is index.interval.bytes of endings: Kafka's default.
const IndexInterval = 4096

// StoreBranch writes the objects of the ending of b, if there is one, and notes the size of its
// bundle in b.Copies. The manifest must have the intents of these.
func (p *Publisher) StoreBranch(ctx context.Context, b *Branch) (err error) {
	if b.ending != nil {
		b.ending.Parent = &b.Copies[len(b.Copies)-1].From
		b.Copies[len(b.Copies)-1].To, err = p.stageClone(ctx, b.ending, 0)
	}
	return err
}
