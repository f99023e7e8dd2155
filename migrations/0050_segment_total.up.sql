-- Sums over remote_segment (docs/postgres.md#segment-totals). The next migration fills them.
BEGIN;
-- A live or doomed segment counts twice: in a row of its partition, and in a row of its age. Writers only append
-- deltas, so they never wait for each other. Readers sum, and a job rolls deltas up. Times are minutes since 1970.
CREATE TABLE segment_total (
    topic_id       uuid NOT NULL,
    partition      int NOT NULL,              -- -1: a row by age
    state          smallint NOT NULL,
    held           boolean NOT NULL,          -- doomed, but a fork needs the objects
    shared         boolean NOT NULL,          -- the objects are another segment's
    copied         boolean NOT NULL,          -- part of the copy of a compacted log
    compressed     boolean NOT NULL,
    storage_class  text COLLATE "C" NOT NULL,
    record_bin     int NOT NULL,              -- 0 in the rows of partitions
    upload_bin     int NOT NULL,              -- likewise
    segments       bigint NOT NULL,
    offsets        numeric NOT NULL,
    log_bytes      numeric NOT NULL,
    stored_bytes   numeric NOT NULL,
    idx_bytes      numeric NOT NULL,
    upload_times   numeric NOT NULL,
    record_times   numeric NOT NULL,          -- of each segment's newest record, but not after its upload
    record_squares numeric NOT NULL,          -- for their variance: a minimum and a maximum could not be subtracted
    rollup_at      int                        -- when to move the row to wider bins; NULL: a delta
);
ALTER TABLE segment_total REPLICA IDENTITY FULL; -- without it, a publication of all tables forbids DELETE
CREATE UNIQUE INDEX segment_total_key ON segment_total (topic_id, partition, state, held, shared, copied, compressed,
    storage_class, record_bin, upload_bin) WHERE rollup_at IS NOT NULL;
CREATE INDEX segment_total_partition ON segment_total (topic_id, partition);
CREATE INDEX segment_total_rollup ON segment_total (rollup_at);

-- These return the start of the histogram bin of time t. As time passes, bins merge but never split, so the delta of a
-- removal ends up in the bin that has the segment. Ten years of records are about 50 bins.
CREATE FUNCTION record_bin(t int, now int) RETURNS int LANGUAGE sql IMMUTABLE AS $$ SELECT t & (-1 << CASE
    WHEN (now >> 20) - (t >> 20) > 4 THEN 20 WHEN (now >> 19) - (t >> 19) > 4 THEN 19
    WHEN (now >> 18) - (t >> 18) > 4 THEN 18 WHEN (now >> 17) - (t >> 17) > 4 THEN 17
    WHEN (now >> 16) - (t >> 16) > 4 THEN 16 WHEN (now >> 15) - (t >> 15) > 4 THEN 15
    WHEN (now >> 14) - (t >> 14) > 4 THEN 14 WHEN (now >> 13) - (t >> 13) > 4 THEN 13
    WHEN (now >> 12) - (t >> 12) > 4 THEN 12 WHEN (now >> 11) - (t >> 11) > 4 THEN 11
    WHEN (now >> 10) - (t >> 10) > 4 THEN 10 WHEN (now >> 9) - (t >> 9) > 4 THEN 9 ELSE 8 END) $$;
-- Beyond 90 days, the age of an object changes no price.
CREATE FUNCTION upload_bin(t int, now int) RETURNS int LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN (now >> 14) - (t >> 14) > 8 THEN 0 ELSE t & (-1 << 14) END $$;

DO $do$ DECLARE
    -- Adds the rows of a query, each times its sign. OFFSET 0 has the times computed once a row.
    add_rows text := $$INSERT INTO segment_total
        SELECT topic_id, CASE WHEN by_age THEN -1 ELSE partition END, state, held, shared, copied, compressed, class,
            CASE WHEN by_age THEN record_bin(newest, now) ELSE 0 END,
            CASE WHEN by_age THEN upload_bin(uploaded, now) ELSE 0 END,
            sum(sign), sum(sign * offsets), sum(sign * log_bytes), sum(sign * stored), sum(sign * idx_bytes),
            sum(sign * uploaded), sum(sign * newest), sum(sign * newest * newest::bigint)
        FROM (SELECT sign, topic_id, partition, state, (state = 2 AND claimed_until = 'infinity') IS TRUE AS held,
                shares IS NOT NULL AS shared, reason = 'copy of a compacted log' AS copied,
                stored_bytes IS NOT NULL AS compressed, coalesce(storage_class, '') AS class,
                end_offset - base_offset AS offsets, log_bytes, coalesce(stored_bytes, log_bytes) AS stored, idx_bytes,
                (date_part('epoch', created_at) / 60)::int AS uploaded,
                least(date_part('epoch', created_at) / 60,
                    CASE WHEN max_timestamp >= 0 THEN max_timestamp / 60000 END)::int AS newest,
                (SELECT (date_part('epoch', now()) / 60)::int) AS now, unnest('{f,t}'::boolean[]) AS by_age
            FROM (%s) AS r WHERE state IN (1, 2) OFFSET 0) AS s
        GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10
        HAVING (sum(sign), sum(sign * offsets), sum(sign * log_bytes), sum(sign * stored), sum(sign * idx_bytes),
            sum(sign * uploaded), sum(sign * newest), sum(sign * newest * newest::bigint)) <> (0, 0, 0, 0, 0, 0, 0, 0)$$;
    added text := 'SELECT 1 AS sign, * FROM new_rows';
    removed text := 'SELECT -1 AS sign, * FROM old_rows';
    -- The planner overestimates the groups, and would sort all segments on disk.
    settings text := format($$SET search_path = %I, pg_temp SET enable_sort = off SET work_mem = '64MB' SET jit = off$$,
        current_schema());
BEGIN
    -- It runs as the owner, because the role of running brokers may have no permission on the new table yet.
    EXECUTE format($f$CREATE FUNCTION count_segments() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER %s AS $$
        BEGIN
            CASE TG_OP WHEN 'INSERT' THEN %s; WHEN 'DELETE' THEN %s; WHEN 'UPDATE' THEN %s;
                ELSE DELETE FROM segment_total;
            END CASE;
            RETURN NULL;
        END $$ $f$, settings, format(add_rows, added), format(add_rows, removed),
        format(add_rows, added || ' UNION ALL ' || removed));

    -- One statement has one snapshot: it replaces the deltas of exactly the changes that it counts. So only the rollup
    -- has to wait.
    EXECUTE format($f$CREATE FUNCTION recount_segments() RETURNS void LANGUAGE plpgsql %s AS $$
        BEGIN
            PERFORM pg_advisory_xact_lock(x'76617276'::int, 'segment_total'::regclass::oid::int);
            WITH replaced AS (DELETE FROM segment_total) %s;
        END $$ $f$, settings, format(add_rows, 'SELECT 1 AS sign, * FROM remote_segment'));
END $do$;
REVOKE EXECUTE ON FUNCTION count_segments(), recount_segments() FROM PUBLIC;

CREATE TRIGGER remote_segment_count_insert AFTER INSERT ON remote_segment
    REFERENCING NEW TABLE AS new_rows EXECUTE FUNCTION count_segments();
CREATE TRIGGER remote_segment_count_update AFTER UPDATE ON remote_segment
    REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows EXECUTE FUNCTION count_segments();
CREATE TRIGGER remote_segment_count_delete AFTER DELETE ON remote_segment
    REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION count_segments();
CREATE TRIGGER remote_segment_count_truncate AFTER TRUNCATE ON remote_segment EXECUTE FUNCTION count_segments();

-- Both have few rows. Uploads wait for two scans of the table, and reads go on.
CREATE INDEX remote_segment_removals ON remote_segment (topic_id, changed_at)
    WHERE state IN (2, 3) AND reason <> 'merged into a larger segment';
CREATE INDEX remote_segment_adopted ON remote_segment (topic_id, partition, end_offset)
    WHERE state = 1 AND uploader = -1 AND shares IS NULL;
INSERT INTO schema_applied (version) VALUES (50);
COMMIT;
