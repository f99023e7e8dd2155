BEGIN;
DROP TABLE merge_cursor;
DELETE FROM schema_applied WHERE version = 53;
COMMIT;
