BEGIN;
DROP TABLE registry_entry, registry_head;
DELETE FROM schema_applied WHERE version = 42;
COMMIT;
