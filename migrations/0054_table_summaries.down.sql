BEGIN;
ALTER TABLE erasure DROP COLUMN table_checkpoint;
DROP TABLE iceberg_audit, iceberg_bound, iceberg_group;
DROP FUNCTION count_iceberg_objects CASCADE;
DROP TABLE iceberg_count;
DROP INDEX iceberg_object_size, iceberg_object_added, iceberg_object_unused;
DELETE FROM schema_applied WHERE version = 54;
COMMIT;
