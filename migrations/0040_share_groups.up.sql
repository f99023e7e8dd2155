-- Share groups and their progress (docs/format/share-state.md).
BEGIN;
ALTER TABLE grp ADD COLUMN share bytea NOT NULL DEFAULT ''; -- epochs and members; empty: no share group

-- No index covers a column that changes, so updates are HOT. There is no foreign key to topic: the rows stay for as
-- long as a deleted topic can be restored.
CREATE TABLE share_partition (
    group_id      bytea NOT NULL REFERENCES grp ON DELETE CASCADE,
    topic_id      uuid NOT NULL,
    partition     int NOT NULL,
    leader_epoch  int NOT NULL,             -- the partition's, at the last claim or reset
    state_epoch   bigint NOT NULL,          -- meta_version of the creation or the last reset
    created_at    timestamptz NOT NULL,     -- of the state epoch
    log_epochs    int[],                    -- the last leader epochs of the log that the offsets refer to,
    log_offsets   bigint[],                 -- and where they begin; NULL until a leader claims the row
    sequence      bigint NOT NULL,          -- claims in the upper half, writes since the last claim in the lower
    start_offset  bigint NOT NULL CHECK (start_offset >= -1),
    archiving     boolean NOT NULL,         -- some of the ranges await their dead letters
    ranges        bytea NOT NULL,
    PRIMARY KEY (group_id, topic_id, partition)
) WITH (fillfactor = 30);
CREATE INDEX share_partition_topic ON share_partition (topic_id, partition);

-- Recent deletions. After a failover of Postgres, brokers must not bring back rows with a lower state epoch.
CREATE TABLE share_deletion (
    group_id    bytea NOT NULL,
    topic_id    uuid NOT NULL,              -- all zeros: the whole group
    state_epoch bigint NOT NULL,
    deleted_at  timestamptz NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (group_id, topic_id, state_epoch)
);
INSERT INTO schema_applied (version) VALUES (40);
COMMIT;
