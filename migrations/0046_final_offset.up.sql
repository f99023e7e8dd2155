-- The bucket as an in-sync replica (docs/internals/design/0017-shutdown.md).
BEGIN;
ALTER TABLE partition
    ADD COLUMN final_offset   bigint, -- the bucket has all records below it, and no later one was acknowledged
    ADD COLUMN takeover_epoch int;    -- the leader epoch of the takeover since the last final offset; -1: it failed

-- The offset is final until a leader can take writes, whichever version elects that leader.
CREATE FUNCTION clear_final_offset() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.final_offset := NULL;
    RETURN NEW;
END $$;
CREATE TRIGGER partition_final_offset BEFORE UPDATE ON partition FOR EACH ROW
    WHEN (NEW.final_offset IS NOT NULL AND NEW.leader <> -1 AND NEW.recovery = 0) EXECUTE FUNCTION clear_final_offset();
INSERT INTO schema_applied (version) VALUES (46);
COMMIT;
