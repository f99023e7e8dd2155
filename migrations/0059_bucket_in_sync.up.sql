-- The bucket as a member of the ISR (docs/internals/design/0017-shutdown.md). Brokers set it from feature level 5 on.
BEGIN;
ALTER TABLE partition ADD COLUMN bucket_in_sync boolean NOT NULL DEFAULT false;
INSERT INTO schema_applied (version) VALUES (59);
COMMIT;
