BEGIN;
DROP TABLE bucket_location;
DELETE FROM schema_applied WHERE version = 58;
COMMIT;
