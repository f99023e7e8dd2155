-- A backup reads only the rows of iceberg_object that have changed. Triggers record that, so that it holds for
-- brokers of every version.
BEGIN;
-- changed_at does not suffice: it says when the state was entered, and times the deletion of the object.
ALTER TABLE iceberg_object ADD COLUMN updated_at timestamptz;
CREATE INDEX iceberg_object_changed ON iceberg_object (coalesce(updated_at, changed_at));

CREATE FUNCTION set_updated_at() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.updated_at := clock_timestamp();
    RETURN NEW;
END $$;
CREATE TRIGGER iceberg_object_updated BEFORE UPDATE ON iceberg_object FOR EACH ROW EXECUTE FUNCTION set_updated_at();

-- The deleted rows of the last 48 hours at least.
CREATE TABLE iceberg_deletion (
    deleted_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    key        text COLLATE "C" NOT NULL,
    PRIMARY KEY (deleted_at, key)
);

CREATE FUNCTION record_iceberg_deletions() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    INSERT INTO iceberg_deletion (key) SELECT key FROM deleted ON CONFLICT DO NOTHING;
    DELETE FROM iceberg_deletion WHERE ctid = ANY (ARRAY(SELECT ctid FROM iceberg_deletion
        WHERE deleted_at < now() - interval '48 hours' LIMIT 10000 FOR UPDATE SKIP LOCKED));
    RETURN NULL;
END $$;
CREATE TRIGGER iceberg_object_deleted AFTER DELETE ON iceberg_object REFERENCING OLD TABLE AS deleted
    FOR EACH STATEMENT EXECUTE FUNCTION record_iceberg_deletions();

-- Running brokers fire the trigger at once, and their role need not own the tables.
DO $$
DECLARE
    who text;
BEGIN
    FOR who IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) WHERE oid = 'iceberg_object'::regclass AND privilege_type = 'DELETE'
    LOOP
        EXECUTE 'GRANT SELECT, INSERT, UPDATE, DELETE ON iceberg_deletion TO ' || who;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (52);
COMMIT;
