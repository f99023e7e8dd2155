BEGIN;
DROP TABLE compaction;
ALTER TABLE remote_segment DROP COLUMN compacted_to;
ALTER TABLE partition DROP COLUMN compacted_offset;
UPDATE kept_topic SET partitions = (SELECT jsonb_agg(p - 'compacted_offset') FROM jsonb_array_elements(partitions) AS p)
    WHERE partitions -> 0 ? 'compacted_offset';
DELETE FROM schema_applied WHERE version = 60;
COMMIT;
