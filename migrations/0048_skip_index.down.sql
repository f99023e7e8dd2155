BEGIN;
ALTER TABLE remote_segment DROP COLUMN min_timestamp, DROP COLUMN key_filter;
DELETE FROM schema_applied WHERE version = 48;
COMMIT;
