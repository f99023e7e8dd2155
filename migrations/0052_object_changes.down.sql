BEGIN;
DROP TRIGGER iceberg_object_updated ON iceberg_object;
DROP TRIGGER iceberg_object_deleted ON iceberg_object;
DROP FUNCTION set_updated_at(), record_iceberg_deletions();
DROP TABLE iceberg_deletion;
ALTER TABLE iceberg_object DROP COLUMN updated_at;
DELETE FROM schema_applied WHERE version = 52;
COMMIT;
