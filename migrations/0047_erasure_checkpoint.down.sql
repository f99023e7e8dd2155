BEGIN;
ALTER TABLE erasure_partition DROP COLUMN checkpoint;
DELETE FROM schema_applied WHERE version = 47;
COMMIT;
