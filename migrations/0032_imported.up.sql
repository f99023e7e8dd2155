-- What varve migrate from-kafka has brought, so that a later round does not bring back what was deleted since.
BEGIN;
CREATE TABLE imported (
    kind text NOT NULL,  -- acl or topic
    id   bytea NOT NULL, -- of an ACL its id; of a topic the end of its id, which stands for the topic in Kafka
    PRIMARY KEY (kind, id)
);

-- Earlier versions kept no such list. A topic with first_epochs may be from Kafka, and so may each ACL beside it.
INSERT INTO imported SELECT DISTINCT 'topic', substring(uuid_send(topic_id) FROM 11) FROM topic WHERE first_epochs IS NOT NULL;
INSERT INTO imported SELECT 'acl', id FROM acl WHERE EXISTS (SELECT FROM imported);
INSERT INTO schema_applied (version) VALUES (32);
COMMIT;
