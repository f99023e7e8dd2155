-- When the running transaction of an id began, so that its time-out outlasts the coordinator.
-- Brokers of earlier versions end transactions and leave these columns alone. So started_at counts
-- only while started_version is the row's version.
BEGIN;
ALTER TABLE txn ADD COLUMN started_at timestamptz, ADD COLUMN started_version bigint;
INSERT INTO schema_applied (version) VALUES (29);
COMMIT;
