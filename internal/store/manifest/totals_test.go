package manifest_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/clone"
	"varve/internal/store/db"
	"varve/internal/store/erase"
	"varve/internal/store/losses"
	"varve/internal/store/manifest"
	"varve/internal/store/postgres"
	"varve/internal/store/schema"
	"varve/internal/store/topics"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/migrations"
)

// A totalsRig is a database with one topic. All calls of its store use one connection.
type totalsRig struct {
	*manifest.Store
	t     *testing.T
	url   string
	db    *db.DB
	sql   *testpg.Session
	topic uuid.UUID
}

func newTotalsRig(t *testing.T, url string) *totalsRig {
	t.Helper()
	pg, err := db.Open(t.Context(), db.Config{URL: url + "&statement_timeout=60s", MaxConns: 2,
		Logger: slog.New(slog.DiscardHandler), Undelete: func() time.Duration { return time.Hour }}, schema.Check)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pg.Close)
	return &totalsRig{manifest.New(pg), t, url, pg, testpg.Connect(t, url), uuid.New()}
}

func (r *totalsRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// insertDays gives each of $2 partitions of topic $1 a cold segment of ten offsets for each of the last $3 days.
const insertDays = `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
		state, uploader, log_bytes, idx_bytes, storage_class, created_at, max_timestamp)
	SELECT md5(concat($1::uuid, p, '-', i))::uuid, $1, p, 10 * i, 10 * i + 10, 0, 1, 1, 100, 7, 'GLACIER_IR', at,
		1000 * date_part('epoch', at)
	FROM generate_series(0, $3 - 1) AS i, generate_series(0, $2 - 1) AS p,
		LATERAL (SELECT now() - ($3 - i - 0.5) * interval '24 hours' AS at) AS a ORDER BY i`

// wantRecount compares both kinds of totals with the segments.
func (r *totalsRig) wantRecount(after string) {
	r.t.Helper()
	wrong := testpg.Value[[]string](r.t, r.sql, `WITH stored AS (SELECT topic_id, partition, state, held, shared,
				copied, compressed, storage_class, ARRAY[sum(segments), sum(offsets), sum(log_bytes), sum(stored_bytes),
					sum(idx_bytes)] AS sums
			FROM segment_total GROUP BY 1, 2, 3, 4, 5, 6, 7, 8),
		counted AS (SELECT topic_id, p, state, state = 2 AND claimed_until IS NOT DISTINCT FROM 'infinity',
				shares IS NOT NULL, reason = $1, stored_bytes IS NOT NULL, coalesce(storage_class, ''),
				ARRAY[count(*), sum(end_offset - base_offset), sum(log_bytes), sum(coalesce(stored_bytes, log_bytes)),
					sum(idx_bytes)]
			FROM remote_segment, unnest(ARRAY[partition, -1]) AS p WHERE state IN (1, 2)
			GROUP BY 1, 2, 3, 4, 5, 6, 7, 8)
		SELECT array_agg(d::text) FROM ((TABLE stored EXCEPT TABLE counted)
			UNION ALL (TABLE counted EXCEPT TABLE stored)) AS d WHERE 0 <> ANY (sums)`, metadata.CopyOfCompacted)
	if wrong != nil {
		r.t.Fatalf("after %s, totals and segments differ in %v", after, wrong)
	}
}

// rollUpIn rolls up with a clock that is some days ahead.
func (r *totalsRig) rollUpIn(days int) {
	r.t.Helper()
	r.check(r.db.UpdateLong(r.t.Context(), db.TieringOp("test"), func(tx pgx.Tx) error {
		_, err := manifest.RollUp(r.t.Context(), tx, int32(time.Now().AddDate(0, 0, days).Unix()/60))
		return err
	}))
}

// The edits are plain SQL, like those of a broker that knows no totals.
func TestTotalsEqualARecount(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	r.sql.Exec(t, insertDays, uuid.UUID{1}, 3, 100)
	const update = `UPDATE remote_segment SET `
	const insert = `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
		uploader, log_bytes, state, shares) SELECT `
	const copies = `md5('STEP')::uuid, partition, base_offset, end_offset, 0, -1, log_bytes, `
	const newID = `md5(segment_id || 'STEP')::uuid, `
	edits := []string{
		insert + newID + copies + `1, segment_id FROM remote_segment WHERE SOME AND state = 1 ON CONFLICT DO NOTHING`,
		insert + `DISTINCT ON (base_offset) ` + newID + copies + `0, NULL::uuid FROM remote_segment WHERE SOME`,
		insert + `segment_id, ` + copies + `3, NULL FROM remote_segment WHERE SOME
			ON CONFLICT (segment_id) DO UPDATE SET idx_bytes = STEP`,
		update + `state = state + 1 WHERE state < 3 AND SOME`,
		update + `claimed_until = NULL, changed_at = now() WHERE SOME`,
		update + `stored_bytes = STEP, storage_class = NULL WHERE SOME`,
		update + `reason = '` + metadata.CopyOfCompacted + `' WHERE SOME`,
		update + `created_at = created_at - interval 'STEP hours', max_timestamp = 9223372036854775807 WHERE SOME`,
		update + `max_timestamp = -1 WHERE SOME`,
		`DELETE FROM remote_segment AS o WHERE SOME
			AND NOT EXISTS (SELECT FROM remote_segment WHERE shares = o.segment_id)`,
		`BEGIN; ` + update + `log_bytes = 0; ROLLBACK`,
	}
	random := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	for step := range 80 {
		some := fmt.Sprintf(`md5(segment_id || '%d') < '2'`, random.Int())
		edit := strings.NewReplacer("SOME", some, "STEP", fmt.Sprint(step)).Replace(edits[random.IntN(len(edits))])
		r.sql.Exec(t, edit)
		if random.IntN(4) == 0 {
			r.rollUpIn(random.IntN(100))
		}
		r.wantRecount(edit)
	}

	r.sql.Exec(t, `DELETE FROM remote_segment`)
	r.rollUpIn(1000)
	if n := testpg.Count(t, r.url, `SELECT count(*) FROM segment_total`); n > 0 {
		t.Errorf("%d rows have outlived their segments", n)
	}
	r.sql.Exec(t, insertDays, r.topic, 1, 1)
	r.sql.Exec(t, `TRUNCATE remote_segment CASCADE`)
	r.wantRecount("TRUNCATE")
}

func TestTotalsWaitForNoWriter(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	r.sql.Exec(t, insertDays, r.topic, 1, 10)
	r.check(r.RollUpTotals(t.Context()))
	open := testpg.Connect(t, r.url)
	open.Exec(t, `BEGIN; UPDATE remote_segment SET state = 2 WHERE base_offset = 0`)
	r.sql.Exec(t, `SET lock_timeout = '30s'; UPDATE remote_segment SET state = 2 WHERE base_offset = 10`)
	r.check(r.RollUpTotals(t.Context()))
	r.sql.Exec(t, `BEGIN; SELECT recount_segments()`)
	open.Exec(t, `UPDATE remote_segment SET state = 2 WHERE base_offset = 20; COMMIT`)
	r.check(r.RollUpTotals(t.Context()))
	r.sql.Exec(t, `COMMIT`)
	r.wantRecount("concurrent edits")
}

func TestTotalsNeedNoPermissionOfOlderBrokers(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	r.sql.Exec(t, fmt.Sprintf(`BEGIN; CREATE ROLE %q; GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]q;
		REVOKE ALL ON segment_total FROM %[1]q; SET ROLE %[1]q`, r.topic))
	r.sql.Exec(t, insertDays, r.topic, 1, 10)
	r.sql.Exec(t, `RESET ROLE`)
	r.wantRecount("an upload")
}

func TestTotalsAfterARestore(t *testing.T) {
	t.Parallel()
	const released = 43
	for _, version := range []int{released, migrations.Version} {
		url := testpg.EmptyURL(t)
		columns := strings.Fields("segment_id topic_id partition base_offset end_offset leader_epoch state uploader")
		err := postgres.Refill{URL: url}.Fill(t.Context(), version,
			func(load func(string, []string, io.Reader) error) error {
				return load("remote_segment", columns,
					strings.NewReader(fmt.Sprintf("%s\t%[1]s\t0\t0\t10\t0\t1\t1\n", uuid.New())))
			})
		if err != nil {
			t.Fatal(err)
		}
		newTotalsRig(t, url).wantRecount(fmt.Sprint("a restore of schema ", version))
	}
}

func TestCohortsOfTenYears(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	r.sql.Exec(t, insertDays, r.topic, 1, 4000)
	r.check(r.RollUpTotals(t.Context()))
	r.sql.Exec(t, `DELETE FROM remote_segment WHERE base_offset < 3500`)
	all, err := r.SegmentCohorts(t.Context())
	r.check(err)
	var days float64
	for _, c := range all[r.topic] {
		if math.Abs(c.MinDays-days) > 1 || math.Abs(c.MaxDays-days-c.Segments) > 1 ||
			math.Abs(c.ObjectDays-days-c.Segments/2) > 1 || c.StoredBytes != 100*c.Segments {
			t.Errorf("after %v days: %+v", days, c)
		}
		days += c.Segments
	}
	if n := len(all[r.topic]); days != 3650 || n < 30 || n > 70 {
		t.Errorf("%d cohorts have %v segments", n, days)
	}
}

func TestSampleSegments(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	r.sql.Exec(t, insertDays, r.topic, 1, 200)
	sample, err := r.SampleSegments(t.Context(), metadata.TopicPartition{TopicID: r.topic}, 15, 1615, 4)
	var ends []int64
	for _, s := range sample {
		ends = append(ends, s.EndOffset)
	}
	if err != nil || fmt.Sprint(ends) != "[20 30 720 1220 1520 1580 1590 1600 1610 1620]" {
		t.Error(ends, err)
	}
}

func TestViewLongOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	r := newTotalsRig(t, testpg.URL(t))
	var done bool
	err := r.db.ViewLong(t.Context(), db.TieringOp("test"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `DO $$ BEGIN
			IF current_setting('statement_timeout') <> '0' THEN RAISE query_canceled; END IF; END $$`)
		done = err == nil
		return err
	})
	if err != nil || !done {
		t.Error(done, err)
	}
}

// rowsRead returns how many rows and index entries of remote_segment have been read so far.
func (r *totalsRig) rowsRead() (n int) {
	r.t.Helper()
	for range 2 { // the first one flushes
		r.check(r.db.View(r.t.Context(), db.TieringOp("test"), func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, `SELECT pg_stat_force_next_flush(),
					seq_tup_read + (SELECT sum(idx_tup_read)::bigint FROM pg_stat_user_indexes WHERE relid = t.relid)
				FROM pg_stat_user_tables AS t WHERE relname = 'remote_segment'`).Scan(nil, &n)
		}))
	}
	return n
}

func TestQueriesDoNotReadHistory(t *testing.T) {
	t.Parallel()
	for _, days := range []int{500, 5000} {
		r, ctx := newTotalsRig(t, testpg.URL(t)), t.Context()
		if testpg.Count(t, r.url, `SELECT count(to_regproc('pg_stat_force_next_flush'))`) == 0 {
			t.Skip("before Postgres 15, statistics arrive late")
		}
		r.sql.Exec(t, insertDays, r.topic, 4, days)
		r.sql.Exec(t, fmt.Sprintf(`INSERT INTO topic (topic_id, name, name_norm) VALUES ('%s', 'old', 'old');
			INSERT INTO partition (topic_id, partition, replicas, isr, dirs, leader, log_start_offset)
				SELECT topic_id, generate_series(0, 3), '{1}', '{1}', ARRAY[topic_id], 1, 25 FROM topic;
			UPDATE remote_segment SET state = 2, reason = '%s' WHERE base_offset = 0;
			INSERT INTO deleted_topic (topic_id) VALUES (gen_random_uuid());
			INSERT INTO damaged_segment (segment_id, problem)
				SELECT segment_id, '' FROM remote_segment WHERE base_offset = 100 AND partition = 0;
			ANALYZE; SELECT pg_stat_force_next_flush()`, r.topic, metadata.ReasonAge))

		before := r.rowsRead()
		bounded := func(_ any, err error) {
			t.Helper()
			after := r.rowsRead()
			if err != nil || after-before > 150 {
				t.Errorf("%d days: read %d rows: %v", days, after-before, err)
			}
			before = after
		}
		tp, clones, erasures := metadata.TopicPartition{TopicID: r.topic}, clone.New(r.db), erase.New(r.db)
		bounded(nil, r.RollUpTotals(ctx))
		bounded(r.SegmentTotals(ctx))
		bounded(r.SegmentCohorts(ctx))
		bounded(r.ColdBytes(ctx, r.topic))
		bounded(r.PartitionSummaries(ctx, r.topic, []int32{0, 1, 2, 3}, 4))
		bounded(r.SampleSegments(ctx, tp, 0, 10*int64(days), 10))
		bounded(r.Removals(ctx, r.topic, 50))
		bounded(r.LastWithoutDigest(ctx, tp, math.MaxInt64))
		bounded(r.DamageOf(ctx, tp))
		bounded(r.DamagedSegments(ctx, metadata.RemoteSegment{}, 100))
		bounded(r.ReportedSegments(ctx, r.topic))
		bounded(r.PruneLedger(ctx, time.Hour, 100))
		bounded(losses.New(r.db).Losses(ctx))
		bounded(clones.Removed(ctx, r.topic, time.Hour))
		bounded(clones.RemovedTotals(ctx, time.Hour))
		bounded(erasures.RelatedTopics(ctx, r.topic))
		bounded(erasures.PurgedSources(ctx, r.topic))
		_, _, err := r.SegmentsToDelete(ctx, time.Hour, time.Hour, 5)
		bounded(nil, err)

		r.sql.Exec(t, `INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions)
			SELECT topic_id, name, now() + interval '1 day', '{}', '[{}]' FROM topic; DELETE FROM topic`)
		kept, err := topics.New(r.db).KeptTopics(ctx)
		if bounded(nil, err); len(kept) != 1 || kept[0].Bytes != int64(4*107*(days-1)) {
			t.Errorf("deleted topics: %+v", kept)
		}
	}
}

func TestForksAndCopiesAreFound(t *testing.T) {
	t.Parallel()
	r, ctx := newTotalsRig(t, testpg.URL(t)), t.Context()
	fork, copied, other := uuid.New(), uuid.New(), uuid.New()
	r.sql.Exec(t, insertDays, r.topic, 1, 10)
	r.sql.Exec(t, insertDays, other, 1, 3)
	r.sql.Exec(t, `INSERT INTO topic (topic_id, name, name_norm)
		VALUES ($1, 'origin', 'a'), ($2, 'fork', 'b'), ($3, 'copy', 'c'), ($4, 'other', 'd')`,
		r.topic, fork, copied, other)
	r.sql.Exec(t, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
			state, uploader, log_bytes, max_timestamp, shares)
		SELECT gen_random_uuid(), id, 0, base_offset, end_offset, 0, 1, -1, log_bytes, max_timestamp,
			CASE id WHEN $2 THEN segment_id END
		FROM remote_segment, unnest(ARRAY[$2::uuid, $3::uuid]) AS id WHERE topic_id = $1 AND base_offset < 40`,
		r.topic, fork, copied)

	for id, want := range map[uuid.UUID]string{r.topic: "[copy fork]", fork: "[copy origin]", other: "[]"} {
		if got, err := erase.New(r.db).RelatedTopics(ctx, id); err != nil || fmt.Sprint(got) != want {
			t.Errorf("related topics %v, want %s: %v", got, want, err)
		}
	}
	for want, ids := range map[int64][]uuid.UUID{400: {fork}, 1000: {fork, r.topic}, 0: {copied}} {
		if got, err := r.ColdBytes(ctx, ids...); err != nil || got != want {
			t.Errorf("%d cold bytes, want %d: %v", got, want, err)
		}
	}
}
