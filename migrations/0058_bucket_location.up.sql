-- Where the bucket is, and how far its move has come (docs/internals/design/0021-bucket-moves.md).
BEGIN;
CREATE TABLE bucket_location (
    id          int PRIMARY KEY CHECK (id = 1),
    version     bigint NOT NULL,
    record      jsonb NOT NULL,              -- location.Record
    reports     jsonb NOT NULL DEFAULT '{}', -- by broker: why it cannot follow this version, or ""
    mover       uuid,                        -- the command that holds the lease
    lease_until timestamptz NOT NULL DEFAULT '-infinity',
    checkpoint  jsonb NOT NULL DEFAULT '{}'  -- location.Checkpoint
);

DO $$
DECLARE
    who text;
BEGIN
    FOR who IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) WHERE oid = 'topic_config'::regclass AND privilege_type = 'INSERT'
    LOOP
        EXECUTE 'GRANT SELECT, INSERT, UPDATE, DELETE ON bucket_location TO ' || who;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (58);
COMMIT;
