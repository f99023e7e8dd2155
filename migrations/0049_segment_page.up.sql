-- Summaries of live segments (docs/internals/design/0018-manifest-pages.md). It is a cache: brokers make missing rows again.
BEGIN;
CREATE TABLE segment_page (
    topic_id      uuid NOT NULL,
    partition     int NOT NULL,
    page_id       uuid NOT NULL,
    after_offset  bigint NOT NULL, -- it has the segments that end in (after_offset, end_offset]
    base_offset   bigint NOT NULL,
    end_offset    bigint NOT NULL,
    segments      int NOT NULL,
    own_bytes     bigint NOT NULL,
    log_bytes     bigint NOT NULL,
    min_timestamp bigint,          -- NULL: that of a segment is unknown
    max_timestamp bigint NOT NULL,
    copied        boolean NOT NULL,
    has_txn_index boolean NOT NULL,
    PRIMARY KEY (topic_id, partition, end_offset)
);

-- Who makes pages takes the same lock exclusively, so that no page is made from segments that are being changed.
-- Partitions share 32 locks, because the lock table is small.
CREATE FUNCTION drop_segment_pages() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    s record;
BEGIN
    FOR s IN SELECT topic_id, partition, min(end_offset) AS low, max(end_offset) AS high
            FROM changed_rows WHERE state = 1 GROUP BY 1, 2 ORDER BY 1, 2 LOOP
        PERFORM pg_advisory_xact_lock_shared(TG_RELID::int, (hashtext(s.topic_id::text) # s.partition) & 31);
        DELETE FROM segment_page WHERE topic_id = s.topic_id AND partition = s.partition
            AND end_offset >= s.low AND after_offset < s.high;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TRIGGER segment_page_insert AFTER INSERT ON remote_segment REFERENCING NEW TABLE AS changed_rows
    EXECUTE FUNCTION drop_segment_pages();
CREATE TRIGGER segment_page_new AFTER UPDATE ON remote_segment REFERENCING NEW TABLE AS changed_rows
    EXECUTE FUNCTION drop_segment_pages();
CREATE TRIGGER segment_page_old AFTER UPDATE ON remote_segment REFERENCING OLD TABLE AS changed_rows
    EXECUTE FUNCTION drop_segment_pages();
CREATE TRIGGER segment_page_delete AFTER DELETE ON remote_segment REFERENCING OLD TABLE AS changed_rows
    EXECUTE FUNCTION drop_segment_pages();

-- Running brokers fire these triggers before anybody can grant them the new table.
DO $$
DECLARE
    writer text;
BEGIN
    FOR writer IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
            FROM pg_class, aclexplode(relacl) WHERE oid = 'remote_segment'::regclass AND privilege_type = 'UPDATE' LOOP
        EXECUTE 'GRANT SELECT, INSERT, DELETE ON segment_page TO ' || writer;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (49);
COMMIT;
