BEGIN;
DELETE FROM erasure_finding WHERE round = 0; -- versions, which earlier receipts would call deleted
ALTER TABLE erasure_finding DROP COLUMN kept;
ALTER TABLE erasure_partition DROP COLUMN versions, DROP COLUMN versions_unknown;
DELETE FROM schema_applied WHERE version = 31;
COMMIT;
