-- The digest by which a repair recognizes a segment's records in other bytes (docs/internals/format/segment-object.md).
-- Brokers of earlier versions leave it NULL.
BEGIN;
ALTER TABLE remote_segment ADD COLUMN records_digest bytea;

-- A digest could confirm a guess of erased records, so it goes with the objects, whichever version deletes them.
CREATE FUNCTION clear_records_digest() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.records_digest := NULL;
    RETURN NEW;
END $$;
CREATE TRIGGER remote_segment_digest BEFORE UPDATE ON remote_segment
    FOR EACH ROW WHEN (NEW.state = 3 AND NEW.records_digest IS NOT NULL) EXECUTE FUNCTION clear_records_digest();
INSERT INTO schema_applied (version) VALUES (44);
COMMIT;
