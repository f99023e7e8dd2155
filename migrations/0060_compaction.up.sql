-- Compaction in the bucket (docs/internals/design/0022-compaction.md). Brokers write these from feature level 5 on.
BEGIN;
ALTER TABLE partition ADD COLUMN compacted_offset bigint;  -- below it only the bucket counts; NULL: 0
ALTER TABLE remote_segment ADD COLUMN compacted_to bigint; -- records may lack in favour of others below it; NULL: 0

-- Without a row the leader compacts the whole partition once, and keeps its tombstones.
CREATE TABLE compaction (
    topic_id       uuid NOT NULL REFERENCES topic ON DELETE CASCADE,
    partition      int NOT NULL,
    generation     bigint NOT NULL DEFAULT 0, -- rises when older segments come back, and so fences a running pass
    clean_offset   bigint NOT NULL DEFAULT 0, -- where the last finished pass has ended
    pending_offset bigint NOT NULL DEFAULT 0, -- becomes the horizon when the older objects are deleted; 0: none
    pending_at     timestamptz,
    horizon_offset bigint NOT NULL DEFAULT 0, -- tombstones below it may go
    horizon_at     timestamptz,
    has_tombstones boolean NOT NULL DEFAULT false,
    budget_bytes   bigint NOT NULL DEFAULT 0, -- as of budget_at, with the uploads below budget_offset
    budget_offset  bigint NOT NULL DEFAULT 0,
    budget_at      timestamptz,
    overdue_since  timestamptz,
    waits_for      text NOT NULL DEFAULT '',
    PRIMARY KEY (topic_id, partition)
);
INSERT INTO schema_applied (version) VALUES (60);
COMMIT;
