BEGIN;
DROP TABLE share_partition, share_deletion;
DELETE FROM grp WHERE share <> '';
ALTER TABLE grp DROP COLUMN share;
DELETE FROM schema_applied WHERE version = 40;
COMMIT;
