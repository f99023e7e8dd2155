-- The change log of the schema registry (docs/design/0015-schema-registry.md).
BEGIN;
-- Rows never change. Each is also an object in the bucket, with the same bytes.
CREATE TABLE registry_entry (
    epoch bigint NOT NULL,
    seq   bigint NOT NULL,
    data  bytea NOT NULL,
    PRIMARY KEY (epoch, seq)
);
CREATE TABLE registry_head (
    id              int PRIMARY KEY CHECK (id = 1),
    revision        bigint NOT NULL DEFAULT 0, -- grows whenever entries are inserted
    history_id      uuid,                      -- the log needs a recovery unless this is history.history_id
    last_epoch      bigint NOT NULL DEFAULT 0, -- the entry that was appended last,
    last_seq        bigint NOT NULL DEFAULT 0,
    appended_at     timestamptz NOT NULL DEFAULT 'epoch',
    published_epoch bigint NOT NULL DEFAULT 0, -- and the last one that readers may see
    published_seq   bigint NOT NULL DEFAULT 0
);
INSERT INTO registry_head (id, history_id) SELECT 1, history_id FROM history;
INSERT INTO schema_applied (version) VALUES (42);
COMMIT;
