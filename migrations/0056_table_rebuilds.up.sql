-- Several tables for a topic, and changes of their columns (docs/internals/format/table.md). Below feature level 4, a topic has
-- one row, as earlier brokers expect.
BEGIN;
ALTER TABLE iceberg_table
    ADD COLUMN latest          boolean NOT NULL DEFAULT false, -- it has the current row of each key
    ADD COLUMN successor       boolean NOT NULL DEFAULT false, -- it will replace the row without this
    ADD COLUMN iceberg_uuid    uuid,                           -- null: table_id
    ADD COLUMN subject         text NOT NULL DEFAULT '',       -- the declared schema
    ADD COLUMN message         text NOT NULL DEFAULT '',
    ADD COLUMN legacy          boolean NOT NULL DEFAULT true,  -- begun below feature level 4
    ADD COLUMN building        boolean NOT NULL DEFAULT false, -- not served until its history is complete
    ADD COLUMN rewrite_after   text,                           -- later files may have former columns; null: none has
    ADD COLUMN widening        boolean NOT NULL DEFAULT false, -- engines get pinned_key meanwhile
    ADD COLUMN pinned_key      text NOT NULL DEFAULT '',
    ADD COLUMN pinned_sequence bigint NOT NULL DEFAULT 0,
    ADD COLUMN lacking_rows    bigint NOT NULL DEFAULT 0,      -- a successor waits while they exceed may_lack
    ADD COLUMN may_lack        bigint NOT NULL DEFAULT 0,
    ADD COLUMN oldest_snapshot timestamptz,
    ADD COLUMN snapshot_gap    interval NOT NULL DEFAULT '0',
    DROP CONSTRAINT iceberg_table_topic_id_key,
    ADD UNIQUE (topic_id, latest, successor);

ALTER TABLE iceberg_object ADD COLUMN rest_rows bigint NOT NULL DEFAULT 0;
CREATE INDEX iceberg_object_rest ON iceberg_object (table_id) INCLUDE (rest_rows) WHERE state = 2 AND rest_rows > 0;

DO $$
DECLARE
    who text;
BEGIN
    FOR who IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) WHERE oid = 'iceberg_secret'::regclass AND privilege_type = 'INSERT'
    LOOP
        EXECUTE 'GRANT UPDATE ON iceberg_secret TO ' || who;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (56);
COMMIT;
