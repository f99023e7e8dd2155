BEGIN;
DROP TABLE iceberg_claim, iceberg_partition, iceberg_table, iceberg_object, iceberg_secret;
ALTER TABLE erasure DROP COLUMN table_round, DROP COLUMN table_objects;
DELETE FROM schema_applied WHERE version = 43;
COMMIT;
