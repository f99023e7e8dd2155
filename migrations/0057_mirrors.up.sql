-- Mirror topics (docs/internals/design/0019-mirrors.md). Links and the states of topics are settings.
BEGIN;
-- How far a partition is copied. After a promotion or a migration: where its source ended.
CREATE TABLE source_checkpoint (
    topic_id     uuid NOT NULL REFERENCES topic ON DELETE CASCADE,
    partition    int NOT NULL,
    leader_epoch int NOT NULL,   -- of its writer
    checkpoint   jsonb NOT NULL, -- mirrorstate.Checkpoint
    PRIMARY KEY (topic_id, partition)
) WITH (fillfactor = 50);

CREATE TABLE mirror_state (
    link  uuid NOT NULL,
    kind  text NOT NULL,
    value json NOT NULL,
    PRIMARY KEY (link, kind)
);

DO $$
DECLARE
    who text;
BEGIN
    FOR who IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) WHERE oid = 'topic_config'::regclass AND privilege_type = 'INSERT'
    LOOP
        EXECUTE 'GRANT SELECT, INSERT, UPDATE, DELETE ON source_checkpoint, mirror_state TO ' || who;
    END LOOP;
END $$;
INSERT INTO schema_applied (version) VALUES (57);
COMMIT;
