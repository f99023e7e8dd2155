BEGIN;
ALTER TABLE partition DROP COLUMN bucket_in_sync;
UPDATE kept_topic SET partitions = (SELECT jsonb_agg(p - 'bucket_in_sync') FROM jsonb_array_elements(partitions) AS p)
    WHERE partitions -> 0 ? 'bucket_in_sync';
DELETE FROM schema_applied WHERE version = 59;
COMMIT;
