package testfault

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

const (
	// Undelete is varve.undelete.ms of a Cluster: the default.
	Undelete = 24 * time.Hour
	// Grace is how long objects stay that nobody can restore. It is longer than a test lasts.
	Grace = time.Hour
	// BatchRecords is how many records each batch of a Cluster has.
	BatchRecords = 10
	// Keyed is the place of the record in each batch that has Cluster.Key.
	Keyed = 2
)

// A Cluster is a real Postgres and a bucket, with one broker that is registered and does nothing by
// itself. What a record has follows from its partition and its offset.
type Cluster struct {
	URL    string
	Store  *postgres.Store
	SQL    *testpg.Session
	Bucket *Memory
	Owner  tiering.Owner
	Key    []byte // of one record in each batch, which a test may erase; nil: no record has a key
}

// NewCluster returns a Cluster without topics.
func NewCluster(t *testing.T) *Cluster {
	t.Helper()
	c := OpenCluster(t, testpg.URL(t), &Memory{})
	var err error
	c.Owner.Cluster, err = c.Store.ClusterID(t.Context())
	must(t, err)
	must(t, tiering.TakeOver(t.Context(), c.Bucket, c.Owner))

	epoch, err := c.Store.Register(t.Context(), metadata.Registration{ID: 1, Incarnation: uuid.New(),
		Host: "localhost", Port: 9092, Dirs: []metadata.DirID{uuid.New()}})
	must(t, err)
	_, err = c.Store.Heartbeat(t.Context(), 1, epoch, int64(epoch), Undelete)
	must(t, err)
	return c
}

// OpenCluster returns the Cluster of a database and a bucket that exist. It has no Owner.
func OpenCluster(t *testing.T, url string, bucket *Memory) *Cluster {
	t.Helper()
	store, err := openStore(t.Context(), url)
	must(t, err)
	t.Cleanup(store.Close)
	return &Cluster{URL: url, Store: store, SQL: testpg.Connect(t, url), Bucket: bucket}
}

func openStore(ctx context.Context, url string) (*postgres.Store, error) {
	return postgres.Open(ctx, postgres.Config{URL: url, Undelete: func() time.Duration { return Undelete }})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Create makes a topic.
func (c *Cluster) Create(t *testing.T, name string, partitions int) {
	t.Helper()
	topic := metadata.NewTopic{Name: name}
	for range partitions {
		topic.Assignment = append(topic.Assignment, []metadata.BrokerID{1})
	}
	made, err := c.Store.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false)
	must(t, err)
	must(t, made[0].Err)
}

// Delete deletes a topic.
func (c *Cluster) Delete(t *testing.T, name string) {
	t.Helper()
	errs, err := c.Store.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: name}})
	must(t, err)
	must(t, errs[0])
}

// A Log is a partition that the broker leads, as it was when Lead returned.
type Log struct {
	metadata.TopicPartition
	Topic    string
	Epoch    int32
	Start    int64
	Segments []metadata.RemoteSegment // the live ones
}

// Lead makes the broker the leader of a partition, as the controller would.
func (c *Cluster) Lead(t *testing.T, topic string, partition int32) Log {
	t.Helper()
	type row struct {
		ID    metadata.TopicID
		Epoch int32
		Start int64
	}
	found := testpg.Select[row](t, c.SQL, `UPDATE partition SET leader = 1, isr = '{1}' WHERE partition = $2
		AND topic_id = (SELECT topic_id FROM topic WHERE name = $1) RETURNING topic_id, leader_epoch, log_start_offset`,
		topic, partition)[0]

	tp := metadata.TopicPartition{TopicID: found.ID, Partition: partition}
	return Log{tp, topic, found.Epoch, found.Start, c.segments(t, tp)}
}

func (c *Cluster) segments(t *testing.T, tp metadata.TopicPartition) []metadata.RemoteSegment {
	t.Helper()
	rows, err := c.Store.LiveSegments(t.Context(), tp, 0, 1000)
	must(t, err)
	return rows
}

// Upload adds n segments of one batch to the end of a partition.
func (c *Cluster) Upload(t *testing.T, topic string, partition int32, n int) {
	t.Helper()
	l := c.Lead(t, topic, partition)
	end := l.Start
	if n := len(l.Segments); n > 0 {
		end = l.Segments[n-1].EndOffset
	}

	for range n {
		row := c.BeginUpload(t, l, end, end+BatchRecords)
		must(t, c.Store.CommitSegment(t.Context(), row, end))
		end = row.EndOffset
	}
}

// Merge puts one segment in the place of all that a partition has.
func (c *Cluster) Merge(t *testing.T, topic string, partition int32) {
	t.Helper()
	l := c.Lead(t, topic, partition)
	var old []uuid.UUID
	var log []byte
	for i := range l.Segments {
		old = append(old, l.Segments[i].ID)
		log = append(log, c.batchesOf(t, &l.Segments[i])...)
	}

	row := c.announce(t, l, l.Segments[0].BaseOffset, l.Segments[len(old)-1].EndOffset, log, "")
	must(t, c.Store.ReplaceSegments(t.Context(), l.TopicPartition, 1, l.Epoch, old, []metadata.RemoteSegment{row},
		metadata.ReasonMerged))
}

// NewCopy puts a new copy of a compacted log in the place of all segments that a partition has.
// Compaction has removed nothing from it.
func (c *Cluster) NewCopy(t *testing.T, topic string, partition int32) {
	t.Helper()
	l := c.Lead(t, topic, partition)
	var old []uuid.UUID
	var by []metadata.RemoteSegment
	for i := range l.Segments {
		s := &l.Segments[i]
		old = append(old, s.ID)
		by = append(by, c.announce(t, l, s.BaseOffset, s.EndOffset, c.batchesOf(t, s), metadata.CopyOfCompacted))
	}
	must(t, c.Store.ReplaceSegments(t.Context(), l.TopicPartition, 1, l.Epoch, old, by, metadata.ReasonNewCopy))
}

// batchesOf returns the bytes of a segment. The caller must not change them.
func (c *Cluster) batchesOf(t *testing.T, row *metadata.RemoteSegment) []byte {
	t.Helper()
	o, err := c.Bucket.find("get", tiering.LogKey(row))
	must(t, err)
	return buckettest.Content(o.data)[:row.LogBytes]
}

// Expire has retention remove the first segment of a partition.
func (c *Cluster) Expire(t *testing.T, topic string, partition int32) {
	t.Helper()
	l := c.Lead(t, topic, partition)
	first := l.Segments[0]
	reason := metadata.ReasonAge
	if first.IsOfCopy() {
		reason += metadata.OfCompacted
	}
	expiry := metadata.Expiry{TopicPartition: l.TopicPartition, LeaderEpoch: l.Epoch, LogStart: first.EndOffset,
		Doom: []uuid.UUID{first.ID}, Reason: reason}
	must(t, c.Store.Expire(t.Context(), 1, expiry))
}

// Stamp returns the timestamp of the records at offset.
func Stamp(offset int64) time.Time { return time.Unix(1_700_000_000+offset, 0).UTC() }

// value returns the value of a record.
func value(partition int32, offset int64) string {
	return fmt.Sprintf("record %d of partition %d", offset, partition)
}

// keyAt returns the key of the records at offset.
func (c *Cluster) keyAt(offset int64) []byte {
	if offset%BatchRecords != Keyed {
		return nil
	}
	return c.Key
}

// BeginUpload announces a segment with the offsets [base, end), and stores its objects. Its batches
// are compressed. The segment is not live yet.
func (c *Cluster) BeginUpload(t *testing.T, l Log, base, end int64) metadata.RemoteSegment {
	t.Helper()
	var log []byte
	for first := base; first < end; first += BatchRecords {
		b := record.NewBuilder()
		for offset := first; offset < min(first+BatchRecords, end); offset++ {
			b.Add(Stamp(offset).UnixMilli(), c.keyAt(offset), []byte(value(l.Partition, offset)))
		}
		batch, err := record.Rewrite(b.Build(), record.Snappy)
		must(t, err)
		batch.SetBaseOffset(first)
		batch.SetLeaderEpoch(0)
		log = append(log, batch...)
	}
	return c.announce(t, l, base, end, log, "")
}

// announce is BeginUpload of the batches in log, for a segment with a Reason.
func (c *Cluster) announce(t *testing.T, l Log, base, end int64, log []byte, reason string) metadata.RemoteSegment {
	t.Helper()
	size := int64(len(log))
	epochs := []commitlog.EpochEntry{{}}
	sum, err := tiering.Summarize(bytes.NewReader(log), commitlog.SegmentInfo{BaseOffset: base, EndOffset: end,
		Bytes: size}, epochs)
	must(t, err)
	row := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: l.TopicPartition, BaseOffset: base, EndOffset: end,
		LeaderEpoch: l.Epoch, State: metadata.SegmentLive, MaxTimestamp: sum.MaxTimestamp, LogBytes: size,
		LogCRC32C: sum.CRC32C, Uploader: 1, Reason: reason}
	bundle := tiering.Bundle{ClusterID: c.Owner.Cluster, Topic: l.Topic, Segment: row, Chunks: sum.Chunks,
		LeaderEpochs: epochs}
	idx := bundle.Encode()
	row.IdxBytes = int64(len(idx))

	must(t, c.Store.AddIntent(t.Context(), row))
	c.Bucket.Store(tiering.LogKey(&row), log)
	c.Bucket.Store(tiering.IdxKey(&row), idx)
	return row
}

// behindTriggers lets a transaction move rows in time, or put them back, without the checks that
// brokers meet.
const behindTriggers = `SET LOCAL session_replication_role = replica;`

// Pass lets d pass for segments and deleted topics: it moves their times back.
func (c *Cluster) Pass(t *testing.T, d time.Duration) {
	t.Helper()
	c.SQL.Exec(t, fmt.Sprintf(behindTriggers+`
		UPDATE remote_segment SET changed_at = changed_at - %[1]s, claimed_until = claimed_until - %[1]s;
		UPDATE kept_topic SET deleted_at = deleted_at - %[1]s, ends_at = ends_at - %[1]s;
		UPDATE deleted_topic SET deleted_at = deleted_at - %[1]s;
		UPDATE history SET settled_at = settled_at - %[1]s WHERE isfinite(settled_at)`,
		fmt.Sprintf("interval '%d seconds'", d/time.Second)))
}

// Sweeper returns the configuration of a broker that sweeps the bucket.
func (c *Cluster) Sweeper() tiering.Config {
	return tiering.Config{Bucket: c.Bucket, Owner: c.Owner, Manifest: c.Store, Ledger: c.Store, DeleteGrace: Grace}
}

// Sweep has a broker delete what may be deleted now.
func (c *Cluster) Sweep(t *testing.T) {
	t.Helper()
	must(t, tiering.New(c.Sweeper()).Sweep(t.Context()))
}

// topicTables have all that Postgres knows of topics and their segments.
var topicTables = []string{"topic", "topic_config", "partition", "kept_topic", "kept_offset", "deleted_topic",
	"remote_segment", "segment_total", "segment_page", "merge_cursor", "grp", "grp_offset"}

// Mark returns a function that brings back the topics and the objects of now. That is much faster
// than a new Cluster.
func (c *Cluster) Mark(t *testing.T) (rewind func(t *testing.T)) {
	t.Helper()
	var save, load []string
	for _, table := range topicTables {
		save = append(save, fmt.Sprintf(`'%s', (SELECT coalesce(jsonb_agg(r), '[]') FROM %[1]s AS r)`, table))
		load = append(load, fmt.Sprintf(`DELETE FROM %s; INSERT INTO %[1]s SELECT * FROM
			jsonb_populate_recordset(NULL::%[1]s, current_setting('test.rows')::jsonb -> '%[1]s');`, table))
	}
	rows := testpg.Value[string](t, c.SQL, `SELECT quote_literal(jsonb_build_object(`+strings.Join(save, ", ")+`))`)

	rewindBucket := c.Bucket.Mark()
	return func(t *testing.T) {
		t.Helper()
		c.SQL.Exec(t, behindTriggers+`SET LOCAL test.rows = `+rows+`;`+strings.Join(load, ""))
		rewindBucket()
	}
}
