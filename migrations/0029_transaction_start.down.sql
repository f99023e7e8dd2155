BEGIN;
ALTER TABLE txn DROP COLUMN started_at, DROP COLUMN started_version;
DELETE FROM schema_applied WHERE version = 29;
COMMIT;
