BEGIN;
ALTER TABLE iceberg_table
    DROP COLUMN latest, DROP COLUMN successor, DROP COLUMN iceberg_uuid, DROP COLUMN subject, DROP COLUMN message,
    DROP COLUMN legacy, DROP COLUMN building, DROP COLUMN rewrite_after, DROP COLUMN widening, DROP COLUMN pinned_key,
    DROP COLUMN pinned_sequence, DROP COLUMN lacking_rows, DROP COLUMN may_lack, DROP COLUMN oldest_snapshot,
    DROP COLUMN snapshot_gap, ADD UNIQUE (topic_id);
ALTER TABLE iceberg_object DROP COLUMN rest_rows;
DELETE FROM schema_applied WHERE version = 56;
COMMIT;
