-- Acknowledged records that are or may be gone. Brokers of earlier versions do not look here.
-- There are no foreign keys: rows outlive a deleted topic for as long as it can be restored.
BEGIN;
-- Accepted rows stay, so that a repeated report raises no new alert.
CREATE TABLE partition_loss (
    topic_id     uuid NOT NULL,
    partition    int NOT NULL,
    leader_epoch int NOT NULL,     -- in which the offsets are used again; -1: they are not
    first_offset bigint NOT NULL,
    end_offset   bigint,           -- exclusive end of what is certainly lost; null: unknown
    cause        text NOT NULL,
    found_at     timestamptz NOT NULL DEFAULT clock_timestamp(),
    accepted_at  timestamptz,
    PRIMARY KEY (topic_id, partition, leader_epoch, first_offset)
);
CREATE INDEX partition_loss_open ON partition_loss (topic_id) WHERE accepted_at IS NULL;

-- Partitions that wait to be built from the bucket because of a restore, fork or import, and not of an election.
CREATE TABLE planned_rebuild (
    topic_id  uuid NOT NULL,
    partition int NOT NULL,
    may_lose  boolean NOT NULL,    -- true for a restore that is not accepted yet
    PRIMARY KEY (topic_id, partition)
);
INSERT INTO schema_applied (version) VALUES (45);
COMMIT;
