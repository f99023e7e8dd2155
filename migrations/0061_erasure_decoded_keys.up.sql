-- Erasures that match decoded keys (docs/internals/design/0009-erase.md). They are asked for from feature level 5 on.
BEGIN;
ALTER TABLE erasure
    ADD COLUMN decode_keys    boolean NOT NULL DEFAULT false, -- sums are those of normalized keys
    ADD COLUMN undecoded_keys boolean NOT NULL DEFAULT false; -- a broker has met a key that it could not decode
INSERT INTO schema_applied (version) VALUES (61);
COMMIT;
