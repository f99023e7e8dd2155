BEGIN;
ALTER TABLE cluster DROP COLUMN cloned_from;
DELETE FROM schema_applied WHERE version = 33;
COMMIT;
