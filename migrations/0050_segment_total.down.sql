BEGIN;
DROP INDEX remote_segment_removals, remote_segment_adopted;
DROP FUNCTION count_segments() CASCADE; -- with its triggers
DROP FUNCTION recount_segments(), record_bin(int, int), upload_bin(int, int);
DROP TABLE segment_total;
DELETE FROM schema_applied WHERE version = 50;
COMMIT;
