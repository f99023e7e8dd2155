BEGIN;
DROP TABLE source_checkpoint, mirror_state;
DELETE FROM schema_applied WHERE version = 57;
COMMIT;
