-- Which live segments an erasure has found clean (docs/design/0009-erase.md). Earlier brokers read them again.
BEGIN;
ALTER TABLE erasure_partition ADD COLUMN checkpoint bytea;
INSERT INTO schema_applied (version) VALUES (47);
COMMIT;
