-- What spares jobs a scan of all files of a table (docs/internals/format/table.md). It stays right while earlier brokers write.
BEGIN;
-- Erasures lock their row before objects.
ALTER TABLE erasure ADD COLUMN table_checkpoint jsonb;
LOCK iceberg_table IN EXCLUSIVE MODE;
LOCK iceberg_object IN SHARE ROW EXCLUSIVE MODE;

CREATE INDEX iceberg_object_size ON iceberg_object (table_id, bytes) WHERE state = 2 AND partitions IS NOT NULL;
CREATE INDEX iceberg_object_added ON iceberg_object (table_id, coalesce(added, 0), key)
    WHERE state = 2 AND partitions IS NOT NULL AND bytes > 8388608;
CREATE INDEX iceberg_object_unused ON iceberg_object (key) WHERE state IN (0, 4);

-- Up to 256 consecutive files of iceberg_object_added. Some may no longer be live.
CREATE TABLE iceberg_group (
    group_id   uuid PRIMARY KEY,
    table_id   uuid NOT NULL REFERENCES iceberg_table ON DELETE CASCADE,
    last_added bigint NOT NULL,
    last_key   text COLLATE "C" NOT NULL,
    keys       text[] NOT NULL,
    UNIQUE (table_id, last_added, last_key)
);

-- The lowest and highest offsets of a group's files.
CREATE TABLE iceberg_bound (
    group_id     uuid NOT NULL,
    table_id     uuid NOT NULL REFERENCES iceberg_table ON DELETE CASCADE,
    partition    int NOT NULL,
    start_offset bigint NOT NULL,
    end_offset   bigint NOT NULL,
    PRIMARY KEY (group_id, partition)
) WITH (fillfactor = 90);
CREATE INDEX iceberg_bound_start ON iceberg_bound (table_id, partition, start_offset);

-- The key after which an audit resumes.
CREATE TABLE iceberg_audit (
    job      text PRIMARY KEY,
    last_key text NOT NULL
);

-- Sums over iceberg_object. A restore empties and loads tables in the order of their names, so this one must come first.
CREATE TABLE iceberg_count (
    table_id     uuid PRIMARY KEY,
    files        bigint NOT NULL, -- these four are of the live data files
    row_count    bigint NOT NULL,
    bad_rows     bigint NOT NULL,
    bytes        bigint NOT NULL,
    stored_bytes bigint NOT NULL
) WITH (fillfactor = 50);

INSERT INTO iceberg_count
SELECT table_id, sum(live), sum(live * row_count), sum(live * bad_rows), sum(live * bytes), sum(bytes)
FROM (SELECT *, (state = 2 AND partitions IS NOT NULL)::int AS live FROM iceberg_object) AS o
GROUP BY table_id HAVING sum(live) > 0 OR sum(bytes) > 0;

-- The argument selects the changed rows, each with a sign. Sums are locked in order, and only if they change.
CREATE FUNCTION count_iceberg_objects() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    emptied uuid[];
BEGIN
    EXECUTE format('WITH delta (table_id, f, r, x, b, s) AS (
            SELECT table_id, sum(live), sum(live * row_count), sum(live * bad_rows), sum(live * bytes), sum(sign * bytes)
            FROM (SELECT *, sign * (state = 2 AND partitions IS NOT NULL)::int AS live FROM (%s) AS changed) AS o
            GROUP BY table_id),
        written AS (INSERT INTO %I.iceberg_count AS c
            SELECT * FROM delta WHERE (f, r, x, b, s) <> (0, 0, 0, 0, 0) ORDER BY table_id
            ON CONFLICT (table_id) DO UPDATE SET files = c.files + excluded.files,
                row_count = c.row_count + excluded.row_count, bad_rows = c.bad_rows + excluded.bad_rows,
                bytes = c.bytes + excluded.bytes, stored_bytes = c.stored_bytes + excluded.stored_bytes
            RETURNING *)
        SELECT array_agg(table_id) FROM written WHERE files = 0 AND stored_bytes = 0', TG_ARGV[0], TG_TABLE_SCHEMA)
        INTO emptied;
    IF emptied IS NOT NULL THEN
        EXECUTE format('DELETE FROM %I.iceberg_count WHERE table_id = ANY ($1)', TG_TABLE_SCHEMA) USING emptied;
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER iceberg_count_insert AFTER INSERT ON iceberg_object REFERENCING NEW TABLE AS new_rows
    EXECUTE FUNCTION count_iceberg_objects('SELECT 1 AS sign, * FROM new_rows');
CREATE TRIGGER iceberg_count_update AFTER UPDATE ON iceberg_object REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows
    EXECUTE FUNCTION count_iceberg_objects('SELECT 1 AS sign, * FROM new_rows UNION ALL SELECT -1, * FROM old_rows');
CREATE TRIGGER iceberg_count_delete AFTER DELETE ON iceberg_object REFERENCING OLD TABLE AS old_rows
    EXECUTE FUNCTION count_iceberg_objects('SELECT -1 AS sign, * FROM old_rows');

-- Running brokers fire the triggers before an operator can grant anything.
DO $$
DECLARE
    writer text;
BEGIN
    FOR writer IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        WHERE oid = 'iceberg_object'::regclass AND privilege_type = 'UPDATE'
    LOOP
        EXECUTE 'GRANT SELECT, INSERT, UPDATE, DELETE ON iceberg_count TO ' || writer;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (54);
COMMIT;
