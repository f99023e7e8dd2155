BEGIN;
ALTER TABLE cluster DROP COLUMN restored_to;
ALTER TABLE share_partition DROP COLUMN initial_partitions, DROP COLUMN lost;
DELETE FROM schema_applied WHERE version = 55;
COMMIT;
