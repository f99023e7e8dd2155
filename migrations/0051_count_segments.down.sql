BEGIN;
DELETE FROM schema_applied WHERE version = 51;
COMMIT;
