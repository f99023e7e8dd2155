BEGIN;
DROP TRIGGER remote_segment_digest ON remote_segment;
DROP FUNCTION clear_records_digest();
ALTER TABLE remote_segment DROP COLUMN records_digest;
DELETE FROM schema_applied WHERE version = 44;
COMMIT;
