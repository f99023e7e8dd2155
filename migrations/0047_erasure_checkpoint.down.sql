BEGIN;
DROP FUNCTION clear_erasure_scan CASCADE;
ALTER TABLE erasure DROP COLUMN full_scan, DROP COLUMN filter_hashes;
ALTER TABLE erasure_partition DROP COLUMN checkpoint, DROP COLUMN skipped;
DELETE FROM schema_applied WHERE version = 47;
COMMIT;
