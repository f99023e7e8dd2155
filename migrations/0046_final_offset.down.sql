BEGIN;
DROP TRIGGER partition_final_offset ON partition;
DROP FUNCTION clear_final_offset();
ALTER TABLE partition DROP COLUMN final_offset, DROP COLUMN takeover_epoch;
-- Restoring an archived topic names each of these keys as a column.
UPDATE kept_topic SET partitions = (SELECT jsonb_agg(p - 'final_offset' - 'takeover_epoch')
    FROM jsonb_array_elements(partitions) AS p) WHERE partitions -> 0 ? 'final_offset';
DELETE FROM schema_applied WHERE version = 46;
COMMIT;
