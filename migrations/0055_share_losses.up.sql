-- What keeps share groups from skipping records unnoticed (docs/internals/format/share-state.md). Earlier brokers leave these
-- columns as they are.
BEGIN;
-- While a restore is pending: the time of the metadata that it has loaded.
ALTER TABLE cluster ADD COLUMN restored_to timestamptz;
ALTER TABLE share_partition
    ADD COLUMN initial_partitions int, -- how many the topic had when the group got its first row there
    ADD COLUMN lost jsonb;             -- sharestate.Losses; null: none
INSERT INTO schema_applied (version) VALUES (55);
COMMIT;
