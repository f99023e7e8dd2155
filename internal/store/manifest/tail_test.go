package manifest_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"varve/internal/store/manifest"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testpg.Main(m)) }

func TestSegmentsAboveReadsOnlyWhatItReturns(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int32{1, 20} {
		url, topic, each := testpg.URL(t), uuid.New(), int64(10_000/partitions)
		sql := testpg.Connect(t, url)
		sql.Exec(t, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
				leader_epoch, state, uploader)
			SELECT gen_random_uuid(), $1, i % $2, i / $2, i / $2 + 1, 0, 1, 1 FROM generate_series(0, 9999) AS i`,
			topic, partitions)
		sql.Exec(t, `ANALYZE remote_segment`)
		from := map[metadata.TopicPartition]int64{}
		for p := range partitions {
			from[metadata.TopicPartition{TopicID: topic, Partition: p}] = each - 1
		}
		from[metadata.TopicPartition{TopicID: topic}] -= 100 // several pages
		want := int(partitions) + 100

		conn, err := pgx.Connect(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		var rows []metadata.RemoteSegment
		var read int
		err = pgx.BeginFunc(t.Context(), conn, func(tx pgx.Tx) (err error) {
			if rows, err = manifest.ReadSegmentsAbove(t.Context(), tx, from); err != nil {
				return err
			}
			return tx.QueryRow(t.Context(), `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables
				WHERE relname = 'remote_segment'`).Scan(&read)
		})
		if err != nil || len(rows) != want || read < want || read > 2*want || rows[0].EndOffset != each-100 {
			t.Errorf("%d partitions: read %d rows for %d, want %d: %v", partitions, read, len(rows), want, err)
		}
	}
}
