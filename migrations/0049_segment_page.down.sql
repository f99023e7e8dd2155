BEGIN;
DROP FUNCTION drop_segment_pages CASCADE;
DROP TABLE segment_page;
DELETE FROM schema_applied WHERE version = 49;
COMMIT;
