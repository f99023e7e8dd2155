-- What searches know of a segment without a request to the bucket (docs/internals/format/segment-object.md).
-- Earlier brokers leave both NULL. For a fork's row, those of the row that it shares count.
BEGIN;
ALTER TABLE remote_segment
    ADD COLUMN min_timestamp bigint, -- no record is older, ms
    ADD COLUMN key_filter boolean;   -- a key filter was built
INSERT INTO schema_applied (version) VALUES (48);
COMMIT;
