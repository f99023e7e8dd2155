package aged

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// A Topic describes the history of an existing, empty topic. It must not change after Generate.
type Topic struct {
	Name     string
	Segments int           // of each partition
	Batches  int           // of each segment, of about 256 KiB; 0: FullBatches
	Span     time.Duration // of each segment's records; 0: an hour. The last row's end 1.5 spans ago
	// LateEvery gives one partition in so many a last segment without a row, as if uploaded after a backup. 0: none.
	LateEvery int
	// Files is the number of data files of the topic's table, which must exist unless this is 0. It is rounded down to
	// a multiple of Writers.
	Files int
	// Writers is how many brokers have written them: a file has one partition in so many. 0: one.
	Writers int

	topicRow
	began    int64    // ms
	crcs     []uint32 // by segment; all partitions have the same bytes
	idxBytes int64
	files    []dataFile // sorted by key
}

// A topicRow is what Postgres knows of a topic.
type topicRow struct {
	Cluster, ID, Table uuid.UUID
	Partitions         int
}

// Generate adds the topics' histories to the database at url and to store. All brokers must be stopped. After their
// start, leaders begin their logs where the segments end, and the job table-commit writes the tables' metadata.
func Generate(ctx context.Context, url string, store *Store, topics ...*Topic) error {
	var statements []string
	for _, t := range topics {
		if err := t.prepare(ctx, url); err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
		statements = append(statements, t.rebuildLogs())
		if t.Files > 0 {
			statements = append(statements, t.insertFiles()...)
		}
	}
	store.add(topics)

	for _, sql := range append(append(insertSegments(topics), statements...), `VACUUM ANALYZE`) {
		if err := testpg.TryExec(ctx, url, sql); err != nil {
			return fmt.Errorf("%.40s: %w", sql, err)
		}
	}
	return nil
}

func (t *Topic) prepare(ctx context.Context, url string) error {
	err := testpg.TryScan(ctx, url, fmt.Sprintf(`SELECT cluster_id, topic_id, table_id,
			(SELECT count(*) FROM partition p WHERE p.topic_id = t.topic_id)
		FROM cluster, topic t LEFT JOIN iceberg_table USING (topic_id) WHERE t.name = '%s'`, t.Name),
		&t.Cluster, &t.ID, &t.Table, &t.Partitions)
	if err != nil {
		return err
	}
	t.Batches, t.Span, t.Writers = cmp.Or(t.Batches, FullBatches), cmp.Or(t.Span, time.Hour), max(t.Writers, 1)
	t.Files -= t.Files % t.Writers
	t.began = time.Now().Add(-time.Duration(t.Segments)*t.Span - 3*t.Span/2).UnixMilli()
	t.prepareSegments()
	return t.prepareFiles()
}

// rebuildLogs returns the statements that leave the partitions as an import does.
func (t *Topic) rebuildLogs() string {
	return fmt.Sprintf(`UPDATE partition SET leader = -1, isr = replicas[1:1], recovery = %[2]d, final_offset = NULL,
			leader_epoch = leader_epoch + 1, partition_epoch = partition_epoch + 1 WHERE topic_id = '%[1]s';
		INSERT INTO planned_rebuild (topic_id, partition, may_lose)
			SELECT topic_id, partition, false FROM partition WHERE topic_id = '%[1]s';
		UPDATE meta_version SET v = v + 1`, t.ID, metadata.Recovering)
}

// Offset returns the first offset of a segment. Segments count from 0.
func (t *Topic) Offset(segment int) int64 { return int64(segment) * int64(t.Batches) * BatchRecords }

// Time returns the timestamp of a record in ms. Those of a batch have the same.
func (t *Topic) Time(offset int64) int64 {
	return t.began + offset/BatchRecords*t.Span.Milliseconds()/int64(t.Batches)
}

// InBucket returns how many segments of a partition the bucket has.
func (t *Topic) InBucket(partition int32) int {
	if t.LateEvery > 0 && (int(partition)+1)%t.LateEvery == 0 {
		return t.Segments + 1
	}
	return t.Segments
}
