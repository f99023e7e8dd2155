package backup_test

import (
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// rowsForAllTables fills the tables that newRig and uploads leave empty. Texts and bytes have what
// the format of COPY has to escape, and numbers what a careless format would round.
const rowsForAllTables = `
	CREATE TEMPORARY VIEW odd AS SELECT topic_id AS topic, name AS words, '\x00ff095c4e0a'::bytea AS bytes,
		'2026-12-24 18:00:00.000001+05:45'::timestamptz AS moment, gen_random_uuid() AS id FROM topic;

	INSERT INTO broker_config SELECT -1, 'log.retention.ms', words FROM odd;
	INSERT INTO group_config SELECT words, 'consumer.session.timeout.ms', '50000' FROM odd;
	INSERT INTO log_dir SELECT id, 7 FROM odd;
	INSERT INTO settled_partition SELECT topic, 0, 3 FROM odd;

	INSERT INTO grp (group_id, shard, members, consumer) SELECT bytes, 4, bytes, bytes FROM odd;
	INSERT INTO grp_offset SELECT bytes, topic, 0, 9223372036854775807, -1, bytes, moment, NULL FROM odd;
	INSERT INTO share_partition SELECT bytes, topic, 0, 3, 9, moment, '{1,3}', '{0,7}', 4294967297, 5, true, bytes
		FROM odd;
	INSERT INTO share_deletion SELECT bytes, topic, 8, moment FROM odd;
	INSERT INTO txn SELECT bytes, 5, 2, 1000, 1, -1, -1, '15 minutes 0.001 seconds', 0, jsonb_build_array(words),
		'[]', moment, moment, 2 FROM odd;
	INSERT INTO txn_offset SELECT 1000, 1, bytes, topic, 0, 17, 0, '' FROM odd;

	INSERT INTO scram_credential SELECT bytes, 2, bytes, 4096, sha512(bytes), sha256(bytes) FROM odd;
	INSERT INTO acl SELECT sha256(bytes), 2, 3, bytes, 'User:' || bytes, '*', 3, false FROM odd;
	INSERT INTO imported SELECT 'acl', sha256(bytes) FROM odd;
	INSERT INTO client_quota SELECT bytes, 'request_percentage', 0.1::float8 + 0.2::float8, bytes, '', NULL FROM odd;
	INSERT INTO delegation_token SELECT 'token', bytes, bytes, ARRAY[bytes, ''], moment, moment, 'infinity' FROM odd;

	INSERT INTO deleted_topic SELECT id, moment FROM odd;
	INSERT INTO kept_topic SELECT id, words, moment, moment, jsonb_build_object(words, words), '[]' FROM odd;
	INSERT INTO kept_offset SELECT topic_id, 0, bytes, 4, 11, 0, bytes FROM kept_topic, odd;
	INSERT INTO removal SELECT id, topic, words, 0, 0, 10, words, 'DeleteRecords', moment, moment FROM odd;
	INSERT INTO damaged_segment (segment_id, problem) SELECT id, words FROM odd;
	INSERT INTO partition_loss SELECT topic, 0, 3, 100, NULL, words, moment FROM odd;
	INSERT INTO planned_rebuild SELECT topic, 0, true FROM odd;
	INSERT INTO wanted_upload (topic_id, partition) SELECT topic, 0 FROM odd;
	INSERT INTO bucket_requests SELECT moment, words, moment, 1, 2, 3 FROM odd;

	INSERT INTO erasure SELECT id, topic, words, 1, bytes, sha256(bytes), false, words FROM odd;
	UPDATE erasure SET matched = B'1';
	INSERT INTO erasure_partition SELECT erasure_id, 0, 5, 1, 2, 3, asked_by FROM erasure;
	INSERT INTO erasure_broker SELECT erasure_id, 1, 1, topic FROM erasure;
	INSERT INTO erasure_finding SELECT erasure_id, 0, 1, topic, gen_random_uuid(), 2, 3, 4, 1, asked_by FROM erasure;
	UPDATE erasure_finding SET keys_noted = true;
	INSERT INTO dead_letter_copy SELECT topic, id FROM odd;
	INSERT INTO registry_entry SELECT 1, 1, bytes FROM odd;
	INSERT INTO iceberg_table SELECT id, topic, true, id, bytes, '{-1}' FROM odd;
	INSERT INTO iceberg_claim SELECT table_id, 0, 3, 9 FROM iceberg_table;
	INSERT INTO iceberg_partition SELECT table_id, 0, '{}', to_jsonb(words), moment FROM iceberg_table, odd;
	INSERT INTO iceberg_object SELECT words, topic, id, 2, 100, 6, 1, -1, 5, '{0}', '{3}', '{9}', 1 FROM odd;
	INSERT INTO source_checkpoint SELECT topic, 0, 3, jsonb_build_object('error', words) FROM odd;
	INSERT INTO mirror_state SELECT id, words, to_json(words) FROM odd;
	DROP VIEW odd`

// contentsOf returns the rows of each table that the database at url has, sorted. It asks Postgres'
// own catalog, so it also has a table or a column that backups leave out.
func contentsOf(t *testing.T, url string) map[string]string {
	t.Helper()
	db := testpg.Connect(t, url)

	// The migrations of the new database fill schema_applied. Column changed has numbers of
	// transactions, which mean nothing in another database. Nor do the brokers' reports. The secret stays behind.
	// Totals are counted again, into other rows.
	tables := testpg.Value[[]string](t, db, `SELECT array_agg(tablename::text) FROM pg_tables
		WHERE schemaname = current_schema()
			AND tablename NOT IN ('schema_applied', 'broker_load', 'tail_stream', 'iceberg_secret', 'segment_page',
				'segment_total', 'iceberg_deletion', 'iceberg_audit', 'iceberg_bound', 'iceberg_group',
				'merge_cursor', 'compaction', 'bucket_location')`)
	all := map[string]string{}
	for _, name := range tables {
		all[name] = testpg.Value[string](t, db, `SELECT coalesce(string_agg(line, E'\n' ORDER BY line), '')
			FROM (SELECT (to_jsonb(r) - 'changed')::text AS line FROM `+name+` AS r) AS lines`)
	}
	return all
}

// TestEveryRowComesBack: the restored database has what the lost one had, row by row and in every
// table, whatever the names of users hold.
func TestEveryRowComesBack(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 20)
	if _, _, err := r.store.ProducerIDBlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	testpg.Exec(t, r.url, rowsForAllTables)
	r.save(t)
	want := contentsOf(t, r.url)

	url := testpg.EmptyURL(t)
	_, err := backup.Rebuild(t.Context(), r.bucket, postgres.Refill{URL: url}, time.Time{},
		slog.New(slog.DiscardHandler))
	must(t, err)
	got := contentsOf(t, url)
	if !slices.Equal(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		t.Errorf("tables %v", slices.Sorted(maps.Keys(got)))
	}

	for name, rows := range want {
		if rows == "" {
			t.Errorf("table %s is empty, and proves nothing: add a row to rowsForAllTables", name)
		}
		if rows != got[name] {
			t.Errorf("table %s:\n%s\nwant\n%s", name, got[name], rows)
		}
	}
}
