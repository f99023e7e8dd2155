-- Which topics may have dead letters with copies of another's records. Receipts of erasures name them.
BEGIN;
-- Rows outlive groups and topics: the copies of a deleted topic may have been copied again.
CREATE TABLE dead_letter_copy (
    source_id      uuid NOT NULL,
    destination_id uuid NOT NULL,
    PRIMARY KEY (source_id, destination_id)
);
INSERT INTO schema_applied (version) VALUES (41);
COMMIT;
