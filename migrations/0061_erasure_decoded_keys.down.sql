BEGIN;
-- An earlier release would compare bytes, and call these erasures complete.
DELETE FROM erasure WHERE decode_keys AND done_at IS NULL;
ALTER TABLE erasure DROP COLUMN decode_keys, DROP COLUMN undecoded_keys;
DELETE FROM schema_applied WHERE version = 61;
COMMIT;
