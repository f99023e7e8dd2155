-- Fills segment_total. As a transaction of its own, this blocks no broker.
BEGIN;
SELECT recount_segments();
INSERT INTO schema_applied (version) VALUES (51);
COMMIT;
