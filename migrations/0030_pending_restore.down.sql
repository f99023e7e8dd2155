BEGIN;
DROP INDEX remote_segment_lost;
ALTER TABLE damaged_segment DROP COLUMN at_restore;
ALTER TABLE cluster DROP COLUMN restored_at, DROP COLUMN held_until, DROP COLUMN previous_backups;
DELETE FROM schema_applied WHERE version = 30;
COMMIT;
