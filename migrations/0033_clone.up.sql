-- A clone reads segments from the bucket of another cluster. Brokers of the version before do not, and take them for lost.
BEGIN;
ALTER TABLE cluster ADD COLUMN cloned_from uuid;    -- that cluster's id; null: this one is no clone
INSERT INTO schema_applied (version) VALUES (33);
COMMIT;
