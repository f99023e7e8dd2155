-- A restored cluster deletes no object from before the restore until an operator accepts it. Brokers of the version before do not look here, and delete as they did.
BEGIN;
-- All are null once the restore is accepted.
ALTER TABLE cluster
    ADD COLUMN restored_at      timestamptz,
    ADD COLUMN held_until       timestamptz,    -- the objects of segments stay whose created_at is not later
    ADD COLUMN previous_backups timestamptz[];  -- metadata.PendingRestore.Previous

-- Segments that a restore has not found stay live, as damaged ones. A log may begin behind one without the state that its index has.
ALTER TABLE damaged_segment ADD COLUMN at_restore boolean NOT NULL DEFAULT false;

-- The few segments whose loss an operator has accepted, among the many that are gone.
CREATE INDEX remote_segment_lost ON remote_segment (topic_id, partition) WHERE state = 3 AND reason = 'lost, and given up by an operator';
INSERT INTO schema_applied (version) VALUES (30);
COMMIT;
