BEGIN;
DROP TABLE imported;
DELETE FROM schema_applied WHERE version = 32;
COMMIT;
