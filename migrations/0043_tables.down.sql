BEGIN;
DROP TABLE iceberg_claim, iceberg_partition, iceberg_table, iceberg_object, iceberg_secret;
DELETE FROM schema_applied WHERE version = 43;
COMMIT;
