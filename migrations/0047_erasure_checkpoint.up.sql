-- What spares an erasure reads (docs/internals/design/0009-erase.md). Earlier brokers read all segments.
BEGIN;
ALTER TABLE erasure
    ADD COLUMN full_scan     boolean NOT NULL DEFAULT false, -- no segment is skipped for its key filter
    ADD COLUMN filter_hashes bytea[];                        -- each: the seed of key filters, and 8 bytes a key
ALTER TABLE erasure_partition
    ADD COLUMN checkpoint bytea,                     -- the live segments that are clean
    ADD COLUMN skipped    bigint NOT NULL DEFAULT 0; -- segments whose key filters exclude the keys

-- A trigger, because an earlier broker may end the erasure.
CREATE FUNCTION clear_erasure_scan() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.filter_hashes := NULL;
    EXECUTE format('UPDATE %I.erasure_partition SET checkpoint = NULL WHERE erasure_id = $1', TG_TABLE_SCHEMA)
        USING NEW.erasure_id;
    RETURN NEW;
END $$;
CREATE TRIGGER erasure_scan BEFORE UPDATE ON erasure FOR EACH ROW
    WHEN (OLD.done_at IS NULL AND NEW.done_at IS NOT NULL) EXECUTE FUNCTION clear_erasure_scan();
INSERT INTO schema_applied (version) VALUES (47);
COMMIT;
