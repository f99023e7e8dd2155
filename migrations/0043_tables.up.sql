-- Topics as Iceberg tables (docs/format/table.md). Brokers of the version before do not look here.
-- No foreign key leads to topic: a table outlives its archiving, and takes no lock on it.
BEGIN;
CREATE TABLE iceberg_table (
    table_id     uuid PRIMARY KEY,
    topic_id     uuid NOT NULL UNIQUE,
    infer        boolean NOT NULL,
    history_id   uuid,                           -- its objects need a check unless this is history.history_id
    schema       bytea NOT NULL,                 -- JSON; jsonb refuses some names of fields
    schema_sums  bigint[] NOT NULL,              -- hashes of the schemas since the last rebuild, newest first
    fence        uuid NOT NULL DEFAULT gen_random_uuid(),
    revision     uuid NOT NULL DEFAULT gen_random_uuid(),
    metadata_key text NOT NULL DEFAULT '',
    sequence     bigint NOT NULL DEFAULT 0,
    committed_at timestamptz,
    stale        boolean NOT NULL DEFAULT false, -- the metadata file names discarded objects
    errors       jsonb NOT NULL DEFAULT '{}'     -- {job: {"message", "at"}}
) WITH (fillfactor = 50);

-- The offsets that are converted. Adjacent ranges are one row.
CREATE TABLE iceberg_claim (
    table_id     uuid NOT NULL REFERENCES iceberg_table ON DELETE CASCADE,
    partition    int NOT NULL,
    start_offset bigint NOT NULL CHECK (start_offset >= 0),
    end_offset   bigint NOT NULL CHECK (end_offset > start_offset),
    PRIMARY KEY (table_id, partition, start_offset),
    EXCLUDE USING gist (table_id WITH =, partition WITH =, int8range(start_offset, end_offset) WITH &&)
);

CREATE TABLE iceberg_partition (
    table_id    uuid NOT NULL REFERENCES iceberg_table ON DELETE CASCADE,
    partition   int NOT NULL,
    position    jsonb,                           -- the state of the log that conversions relied on
    report      jsonb,                           -- of the leader, for people
    reported_at timestamptz,
    PRIMARY KEY (table_id, partition)
) WITH (fillfactor = 50);

-- Rows outlive their table, until the object is deleted.
CREATE TABLE iceberg_object (
    key        text COLLATE "C" PRIMARY KEY,
    topic_id   uuid NOT NULL,
    table_id   uuid NOT NULL,
    state      smallint NOT NULL CHECK (state BETWEEN 0 AND 5), -- intent, staged, live, retired, doomed, set aside
    bytes      bigint NOT NULL DEFAULT 0,
    row_count  bigint NOT NULL DEFAULT 0,
    bad_rows   bigint NOT NULL DEFAULT 0,
    min_time   bigint,                           -- ms; records have times that timestamptz has not
    max_time   bigint,
    partitions int[],                            -- the ranges of a data file, else null
    starts     bigint[],
    ends       bigint[],
    added      bigint,                           -- sequence number of the commit that added it,
    retired    bigint,                           -- and of the first snapshot without it
    changed_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    delete_at  timestamptz,
    created_at timestamptz,                      -- of its intent; null if a listing found it
    CHECK ((delete_at IS NULL) = (state IN (1, 2, 3)))
);
CREATE INDEX iceberg_object_state ON iceberg_object (table_id, state, bytes);
CREATE INDEX iceberg_object_staged ON iceberg_object (table_id) WHERE state = 1;
CREATE INDEX iceberg_object_due ON iceberg_object (delete_at) WHERE delete_at IS NOT NULL;

-- Signs the catalog's tokens. Backups leave it out.
CREATE TABLE iceberg_secret (
    id     int PRIMARY KEY CHECK (id = 1),
    secret bytea NOT NULL
);

ALTER TABLE erasure
    ADD COLUMN table_round int NOT NULL DEFAULT 0,         -- the last round in which it has been through the topic's tables
    ADD COLUMN table_objects text[] NOT NULL DEFAULT '{}'; -- their intents and doomed objects then, for which it waits
INSERT INTO schema_applied (version) VALUES (43);
COMMIT;
