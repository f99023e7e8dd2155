package main

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering"
)

// A made-up segment has the default size of 1 GiB, and the records of an hour. Only two of its
// chunks can be read: the first one and the one in the middle. In the topic that is forked, so can
// the one before the middle.
const (
	chunkBatches  = 16
	segmentChunks = 254
	middleChunk   = segmentChunks / 2

	chunkRecords   = chunkBatches * bigBatch
	segmentRecords = segmentChunks * chunkRecords

	hourMs  = int64(time.Hour / time.Millisecond)
	chunkMs = hourMs / segmentChunks // between two chunks; all records of one have the same time
)

// A madeUpTopic is a real topic, whose segments are made up. SQL and the simulated store make up
// the same ones.
type madeUpTopic struct {
	name       string
	id         metadata.TopicID
	partitions int
	segments   int   // of each partition, in Postgres
	began      int64 // ms: the time of the first record
	idxBytes   int64
}

// lateEvery says which partitions have one more segment in the bucket than in the checkpoint: with
// a segment an hour, that is what the last minute has uploaded.
const lateEvery = 60

// inBucket returns how many segments of a partition the bucket has.
func (t *madeUpTopic) inBucket(partition int32) int {
	if partition%lateEvery == lateEvery-1 {
		return t.segments + 1
	}
	return t.segments
}

// timeOf returns the time of the records of a chunk, in ms.
func (t *madeUpTopic) timeOf(segment, chunk int) int64 {
	return t.began + int64(segment)*hourMs + int64(chunk)*chunkMs
}

// offsetOf returns the first offset of a chunk.
func offsetOf(segment, chunk int) int64 { return int64(segment*segmentRecords + chunk*chunkRecords) }

// A segmentMaker makes up the rows and objects of segments.
type segmentMaker struct {
	cluster   uuid.UUID
	batch     []byte
	producers []byte // a snapshot without any
}

func newSegmentMaker(cluster uuid.UUID) (*segmentMaker, error) {
	empty, err := commitlog.MakeIndexes(bytes.NewReader(nil), 0, 0, nil, 1)
	return &segmentMaker{cluster: cluster, batch: newBatch(bigBatch), producers: empty.ProducerSnapshot}, err
}

func (m *segmentMaker) chunkBytes() int64 { return int64(chunkBatches * len(m.batch)) }
func (m *segmentMaker) logBytes() int64   { return segmentChunks * m.chunkBytes() }

// row returns the row of a segment, as insertion makes it.
func (m *segmentMaker) row(t *madeUpTopic, partition int32, segment int) metadata.RemoteSegment {
	id := uuid.UUID(md5.Sum(fmt.Appendf(nil, "%s/%d/%d", t.name, partition, segment)))
	return metadata.RemoteSegment{ID: id, TopicPartition: metadata.TopicPartition{TopicID: t.id, Partition: partition},
		BaseOffset: offsetOf(segment, 0), EndOffset: offsetOf(segment+1, 0),
		MaxTimestamp: t.timeOf(segment, segmentChunks-1), LogBytes: m.logBytes(), IdxBytes: t.idxBytes,
		LogCRC32C: binary.BigEndian.Uint32(id[:])}
}

// insertion returns the statement that makes the rows of topics. They lie in the table as brokers
// leave them: hour after hour, and within an hour in no order.
func (m *segmentMaker) insertion(topics []*madeUpTopic) string {
	var values []byte
	for _, t := range topics {
		values = fmt.Appendf(values, ",('%s', '%s'::uuid, %d, %d, %d, %d)", t.name, t.id, t.partitions, t.segments,
			t.timeOf(0, segmentChunks-1), t.idxBytes)
	}
	return fmt.Sprintf(`INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, uploader, created_at, changed_at)
		SELECT id::uuid, topic, p, s * %[2]d::bigint, (s + 1) * %[2]d::bigint, 0, 1, newest, %[3]d, idx_bytes,
			('x' || left(id, 8))::bit(32)::bigint, 1, to_timestamp(newest / 1000 + random()),
			to_timestamp(newest / 1000 + 1 + random() * 9)
		FROM (VALUES %[1]s) AS t (name, topic, partitions, segments, first, idx_bytes),
			generate_series(0, partitions - 1) AS p, generate_series(0, segments - 1) AS s,
			LATERAL (SELECT md5(name || '/' || p || '/' || s) AS id, first + s * %[4]d::bigint AS newest) AS made
		ORDER BY newest, id`, values[1:], segmentRecords, m.logBytes(), hourMs)
}

// madeUpObjects are what can be read of a segment.
type madeUpObjects struct {
	bundle []byte
	chunks map[int64][]byte // by their positions
}

// objects makes up the objects of a segment. The newest segments get no chunks that can be read: a
// broker that has lost its disk asks for the bundles of all of them, and for none of their records.
func (m *segmentMaker) objects(t *madeUpTopic, partition int32, segment int) *madeUpObjects {
	const indexEntry, timeIndexEntry = 8, 12 // bytes for each batch
	made := &madeUpObjects{chunks: map[int64][]byte{}}
	bundle := tiering.Bundle{ClusterID: m.cluster, Topic: t.name, Segment: m.row(t, partition, segment),
		Index:     make([]byte, segmentChunks*chunkBatches*indexEntry),
		TimeIndex: make([]byte, segmentChunks*chunkBatches*timeIndexEntry),
		Producers: m.producers, LeaderEpochs: []commitlog.EpochEntry{{}}}

	for i := range segmentChunks {
		c := tiering.Chunk{Position: commitlog.Position(int64(i) * m.chunkBytes()), Length: int32(m.chunkBytes()),
			FirstOffset: offsetOf(segment, i), MaxTimestamp: t.timeOf(segment, i)}

		// A fork reads the chunk before its cut, to see whether the last batch ends there.
		isRead := i == 0 || i == middleChunk || i == middleChunk-1 && t.name == forkedTopic
		if isRead && segment < t.segments-1 {
			data := m.chunk(c)
			c.CRC32C = crc32.Checksum(data, castagnoli)
			made.chunks[int64(c.Position)] = data
		}
		bundle.Chunks = append(bundle.Chunks, c)
	}
	made.bundle = bundle.Encode()
	return made
}

// chunk returns the batches of c.
func (m *segmentMaker) chunk(c tiering.Chunk) []byte {
	// The header of a batch has the base offset at 0, the leader epoch at 12, the checksum at 17,
	// and the first and the greatest timestamp at 27 and 35.
	batch := bytes.Clone(m.batch)
	binary.BigEndian.PutUint32(batch[12:], 0)
	binary.BigEndian.PutUint64(batch[27:], uint64(c.MaxTimestamp))
	binary.BigEndian.PutUint64(batch[35:], uint64(c.MaxTimestamp))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], castagnoli))

	data := make([]byte, 0, c.Length)
	for i := range int64(chunkBatches) {
		binary.BigEndian.PutUint64(batch, uint64(c.FirstOffset+i*bigBatch))
		data = append(data, batch...)
	}
	return data
}
