-- How far the segments of a partition are merged. Without a row the leader reads all of them once. Earlier brokers
-- do not look here.
BEGIN;
CREATE TABLE merge_cursor (
    topic_id  uuid NOT NULL REFERENCES topic ON DELETE CASCADE,
    partition int NOT NULL,
    state     jsonb NOT NULL,
    PRIMARY KEY (topic_id, partition)
);
INSERT INTO schema_applied (version) VALUES (53);
COMMIT;
