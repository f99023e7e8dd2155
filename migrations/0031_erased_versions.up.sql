-- What an erasure has done about old versions of objects (docs/design/0009-erase.md). Brokers of earlier
-- versions leave these columns alone, and the receipt then says that nobody has looked.
BEGIN;
ALTER TABLE erasure_partition
    ADD COLUMN versions smallint NOT NULL DEFAULT 0,      -- 0: not looked at, 1: planned, 2: due, 3: checked
    ADD COLUMN versions_unknown text NOT NULL DEFAULT ''; -- why they could not be listed
ALTER TABLE erasure_finding ADD COLUMN kept text NOT NULL DEFAULT ''; -- why this version is still there
INSERT INTO schema_applied (version) VALUES (31);
COMMIT;
