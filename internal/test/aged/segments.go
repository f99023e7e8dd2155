package aged

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering"
)

const (
	// BatchRecords is the number of records in a batch. Each has a value of 1 KiB.
	BatchRecords = 255
	// FullBatches fill a segment of the default size, 1 GiB.
	FullBatches = 254 * chunkBatches

	chunkBatches = 16 // the fewest that reach 4 MiB
)

// template returns the header and the records of which all batches are made.
var template = sync.OnceValues(func() (record.Batch, *block) {
	b, rng, value := record.NewBuilder(), rand.NewChaCha8([32]byte{}), make([]byte, 1024)
	for range BatchRecords {
		_, _ = rng.Read(value) // never fails
		b.Add(0, nil, value)
	}
	batch := b.Build()
	batch.SetLeaderEpoch(0)
	return batch[:record.HeaderSize], newBlock(batch[record.HeaderSize:])
})

func batchBytes() int64 {
	header, records := template()
	return int64(len(header) + len(records.data))
}

// batch returns the parts of the batch that begins at offset. The header reuses buf, which may be nil.
func (t *Topic) batch(buf record.Batch, offset int64) (header record.Batch, records *block) {
	const crcAt, baseTimeAt, maxTimeAt = 17, 27, 35
	header, records = template()
	header = append(buf[:0], header...)
	header.SetBaseOffset(offset)
	binary.BigEndian.PutUint64(header[baseTimeAt:], uint64(t.Time(offset)))
	binary.BigEndian.PutUint64(header[maxTimeAt:], uint64(t.Time(offset)))
	binary.BigEndian.PutUint32(header[crcAt:], records.update(0, header[record.ChecksummedFrom:]))
	return header, records
}

// checksum returns the CRC-32C of the batches with the offsets [from, to).
func (t *Topic) checksum(from, to int64) (crc uint32) {
	buf := make(record.Batch, record.HeaderSize)
	for ; from < to; from += BatchRecords {
		header, records := t.batch(buf, from)
		crc = records.update(crc, header)
	}
	return crc
}

func (t *Topic) prepareSegments() {
	t.crcs = make([]uint32, t.Segments+1)
	for i := range t.crcs {
		t.crcs[i] = t.checksum(t.Offset(i), t.Offset(i+1))
	}
	t.idxBytes = t.bundle(t.row(0, 0)).Size()
}

// row returns the row of a segment, as insertSegments makes it.
func (t *Topic) row(partition int32, segment int) *metadata.RemoteSegment {
	end := t.Offset(segment + 1)
	return &metadata.RemoteSegment{ID: md5.Sum(fmt.Appendf(nil, "%s/%d/%d", t.Name, segment, partition)),
		TopicPartition: metadata.TopicPartition{TopicID: t.ID, Partition: partition},
		BaseOffset:     t.Offset(segment), EndOffset: end, MaxTimestamp: t.Time(end - 1),
		LogBytes: int64(t.Batches) * batchBytes(), IdxBytes: t.idxBytes, LogCRC32C: t.crcs[segment]}
}

// insertSegments returns the statements that insert the rows in the order of brokers: the oldest first, and those of
// the same age in no order.
func insertSegments(topics []*Topic) (statements []string) {
	const statementRows = 100_000 // bounds what Postgres sorts, and keeps for triggers
	var values []string
	var longest, rows int
	for _, t := range topics {
		longest = max(longest, t.Segments)
	}
	for age := longest; age > 0; age-- {
		for _, t := range topics {
			if segment := t.Segments - age; segment >= 0 {
				r := t.row(0, segment)
				values = append(values, fmt.Sprintf("(%d,'%s/%d/','%s',%d,%d,%d,%d,%d,%d,%d,%d)", age, t.Name, segment,
					t.ID, t.Partitions, r.BaseOffset, r.EndOffset, t.Time(r.BaseOffset), r.MaxTimestamp, r.LogBytes,
					r.IdxBytes, r.LogCRC32C))
				rows += t.Partitions
			}
		}
		if rows < statementRows && age > 1 {
			continue
		}
		statements = append(statements, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset,
				end_offset, leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, uploader, created_at,
				changed_at, min_timestamp, key_filter)
			SELECT md5(name || p)::uuid, topic::uuid, p, base, next, 0, 1, newest, log_bytes, idx_bytes, crc, 1,
				to_timestamp(newest / 1000 + random()), to_timestamp(newest / 1000 + 1 + random() * 9), oldest, false
			FROM (VALUES `+strings.Join(values, ",")+`)
					AS s (age, name, topic, partitions, base, next, oldest, newest, log_bytes, idx_bytes, crc),
				generate_series(0, partitions - 1) AS p
			ORDER BY age DESC, 1`)
		values, rows = nil, 0
	}
	return statements
}

// log returns the .log object of a segment.
func (t *Topic) log(row *metadata.RemoteSegment) *io.SectionReader {
	return io.NewSectionReader(pieces(func(at int64) []byte {
		header, records := t.batch(nil, row.BaseOffset+at/batchBytes()*BatchRecords)
		if at %= batchBytes(); at < record.HeaderSize {
			return header[at:]
		}
		return records.data[at-record.HeaderSize:]
	}), 0, row.LogBytes)
}

// bundle returns the .idx object of a segment.
func (t *Topic) bundle(row *metadata.RemoteSegment) *io.SectionReader {
	empty, _ := commitlog.MakeIndexes(bytes.NewReader(nil), 0, 0, nil, 1) // it reads nothing
	b := tiering.Bundle{ClusterID: t.Cluster, Topic: t.Name, Segment: *row, Producers: empty.ProducerSnapshot,
		LeaderEpochs: []commitlog.EpochEntry{{}}}
	for i := range int64(t.Batches) {
		offset, position := row.BaseOffset+i*BatchRecords, i*batchBytes()
		if i%chunkBatches == 0 {
			n := min(chunkBatches, int64(t.Batches)-i)
			end := offset + n*BatchRecords
			b.Chunks = append(b.Chunks, tiering.Chunk{Position: commitlog.Position(position), FirstOffset: offset,
				Length: int32(n * batchBytes()), MaxTimestamp: t.Time(end - 1), CRC32C: t.checksum(offset, end)})
		}
		if be, last := binary.BigEndian, uint32((i+1)*BatchRecords-1); i > 0 {
			b.Index = be.AppendUint32(be.AppendUint32(b.Index, last), uint32(position))
			b.TimeIndex = be.AppendUint32(be.AppendUint64(b.TimeIndex, uint64(t.Time(offset))), last)
		}
	}
	data := b.Encode()
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

// pieces returns at least one byte of an object, from a position on.
type pieces func(at int64) []byte

// ReadAt implements io.ReaderAt within the object.
func (f pieces) ReadAt(p []byte, at int64) (n int, _ error) {
	for n < len(p) {
		n += copy(p[n:], f(at+int64(n)))
	}
	return n, nil
}
