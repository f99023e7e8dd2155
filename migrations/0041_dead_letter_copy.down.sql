BEGIN;
DROP TABLE dead_letter_copy;
DELETE FROM schema_applied WHERE version = 41;
COMMIT;
