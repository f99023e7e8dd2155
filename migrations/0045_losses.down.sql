BEGIN;
DROP TABLE partition_loss, planned_rebuild;
DELETE FROM schema_applied WHERE version = 45;
COMMIT;
