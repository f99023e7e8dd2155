package inventory

import "varve/internal/bucket/cost"

// The kinds of state.
const (
	Backups      Name = "backups"
	Segments     Name = "segments"
	Tails        Name = "tails"
	Fences       Name = "fences"
	Topics       Name = "topics"
	Groups       Name = "groups"
	Transactions Name = "transactions"
	Schemas      Name = "schemas"
	Tables       Name = "tables"
	CatalogKey   Name = "catalog-key"
	Mirrors      Name = "mirrors"
	Erasures     Name = "erasures"
	Cluster      Name = "cluster"
	Regenerated  Name = "regenerated"
	Logs         Name = "logs"
	Cache        Name = "cache"
	Probes       Name = "probes"
	Restores     Name = "restores"
	CloneMarker  Name = "clone-marker"
	Owner        Name = "owner"
)

// Roles that several kinds have.
var (
	dumped    = with(Backups, "its rows are copied")
	loaded    = with(Backups, "its rows are loaded")
	readBack  = with(Backups, "the copy of its rows is read")
	inBucket  = none("it is in the bucket")
	noRecords = none("it has no records")
	noObjects = none("it has no objects")
	temporary = none("it is temporary")
)

// BackupPrefix is what the keys of the backups' indexes begin with.
const BackupPrefix = "backup/"

// Kinds lists all state in the order of a restore. Callers must not change it.
var Kinds = []Kind{{
	Name: Backups, Account: cost.Backups,
	Keys: []string{BackupPrefix + "{time}-{id}.json.zst", "backup-parts/{id}/{table}-{n}.zst",
		"backup-offsets/{time}-{time}-{id}.json.zst", "backup-drill.json", "backup-commits.json.gz"},
	Roles: Roles{
		Backup:  step("copies Postgres as of one moment, with the controller's defaults of topic settings"),
		Restore: step("fills Postgres from the newest whole backup; the defaults come from the new brokers"),
		Erase:   none("it has no records; salted hashes of keys and inferred column names stay until it expires"),
		Verify:  step("reads the newest backup, but neither older ones nor their offsets"),
		Collect: step("thins out old backups")},
}, {
	Name: Segments, Large: true,
	Keys:   []string{"{hex}/{id}/{n}/{offset}-{offset}-{n}-{id}.(log|idx)"},
	Tables: []string{"remote_segment", "damaged_segment", "wanted_upload", "removal"},
	Roles: Roles{Backup: dumped,
		Restore: step("adopts later uploads, and their topics"),
		Erase:   step("rewrites objects, and deletes old versions"),
		Verify:  step("reads batches and indexes, and finds gaps"),
		Collect: step("deletes expired and replaced segments, but never unknown ones")},
}, {
	Name: Tails, Account: cost.Tails,
	Keys:   []string{"tail/{id}/{n}-{id}/{n}[-{hex}]"},
	Tables: []string{"tail_stream"},
	Roles: Roles{
		Backup:  none("its rows are outdated within a minute"),
		Restore: step("makes segments of them if the disks are lost"),
		Erase:   step("rewrites objects, and deletes old versions"),
		Verify:  step("reads those that exist; only a drill shows what a missing one costs"),
		Collect: step("deletes those whose records are in segments")},
}, {
	Name: Fences, Account: cost.Tails,
	Keys: []string{"fence/{id}/{n}"},
	Roles: Roles{Backup: inBucket, Erase: noRecords,
		Restore: none("a restored cluster begins its own"),
		Verify:  none("only the next one counts, which does not exist yet"),
		Collect: none("a paused broker may need any of them; a takeover leaves one of a few bytes")},
}, {
	Name: Topics,
	Tables: []string{"topic", "topic_config", "partition", "deleted_topic", "kept_topic", "kept_offset",
		"partition_loss", "planned_rebuild"},
	Roles: Roles{Backup: dumped, Erase: noRecords, Verify: readBack, Collect: noObjects,
		Restore: step("reports missing offsets; without disks, partitions continue where the bucket ends")},
}, {
	Name: Groups,
	Tables: []string{"coordinator_shard", "grp", "grp_offset", "group_config", "share_partition", "share_deletion",
		"dead_letter_copy"},
	Roles: Roles{Backup: dumped, Verify: readBack, Collect: noObjects,
		Restore: with(Topics, "offsets beyond the restored logs are reset"),
		Erase:   none("dead letters are records of other topics, which the receipt names")},
}, {
	Name:   Transactions,
	Tables: []string{"txn", "txn_offset", "producer_id_block"},
	Roles: Roles{Backup: dumped, Erase: noRecords, Verify: readBack, Collect: noObjects,
		Restore: step("ends open transactions, and fences their producers")},
}, {
	// After segments and tails: the source of a clone keeps running, and a schema is stored before its first record.
	Name: Schemas, Account: cost.Schemas,
	Keys:   []string{"schemas/{n}-{n}"},
	Tables: []string{"registry_entry", "registry_head"},
	Roles: Roles{Backup: dumped, Erase: noRecords,
		Restore: step("adds later changes from the bucket"),
		Verify:  step("reads the objects, and repairs them from Postgres"),
		Collect: none("old records may need any schema")},
}, {
	Name: Tables, Account: cost.Tables, Large: true,
	Keys: []string{"tables/{id}/{id}/data/{id}-{hex}.parquet", "tables/{id}/{id}/metadata/(snap|m{n})-{hex}-{hex}.avro",
		"tables/{id}/{id}/metadata/{n}-{hex}-{hex}.metadata.json",
		"tables/{id}/{id}/metadata/(superseded|hidden)-{id}-{hex}-{hex}.parquet"},
	Tables: []string{"iceberg_table", "iceberg_claim", "iceberg_partition", "iceberg_object"},
	Roles: Roles{Backup: dumped,
		Restore: step("discards the files that were dropped after the backup"),
		Erase:   step("rewrites files, expires snapshots, and deletes old versions"),
		Verify:  step("compares sizes and checksums"),
		Collect: step("deletes the files of expired snapshots, and orphans")},
}, {
	Name:   CatalogKey,
	Keys:   []string{"catalog-keys/{hex}"},
	Tables: []string{"iceberg_secret"},
	Roles: Roles{Erase: noRecords,
		Backup:  none("both halves together would let readers of the bucket log in"),
		Restore: none("brokers make a new key"),
		Verify:  none("brokers replace a key whose object is missing"),
		Collect: none("a replaced key leaves 32 useless bytes")},
}, {
	Name:   Erasures,
	Keys:   []string{"erased/{id}/{n}_{n}_{n}_{id}_{id}", "erased/{id}/table_{id}_{n}_{n}", "erased/soft-delete"},
	Tables: []string{"erasure", "erasure_partition", "erasure_broker", "erasure_finding"},
	Roles: Roles{Backup: dumped, Verify: readBack,
		Restore: with(Segments, "tombstones keep erased segments and table files from returning"),
		Erase:   none("it has only salted hashes of the keys, until the erasure ends"),
		Collect: none("any later restore may need a tombstone")},
}, {
	Name:   Mirrors,
	Tables: []string{"source_checkpoint", "mirror_state"},
	Roles: Roles{Backup: dumped, Restore: step("pauses all mirrors"), Erase: noRecords, Verify: readBack,
		Collect: noObjects},
}, {
	Name: Cluster,
	Tables: []string{"cluster", "meta_version", "history", "settled_partition", "controller_epoch", "controller_lease",
		"broker", "broker_lease", "broker_config", "log_dir", "access", "acl", "scram_credential", "delegation_token",
		"quotas", "client_quota", "imported", "bucket_requests"},
	Files: []string{".lock", "(meta.properties|.kafka_cleanshutdown|varve-generation|varve-memory)[.tmp]"},
	Roles: Roles{Backup: dumped, Restore: loaded, Erase: noRecords, Verify: readBack, Collect: noObjects},
}, {
	Name: Regenerated,
	Tables: []string{"schema_migrations", "schema_applied", "broker_load", "segment_page",
		"segment_total", "iceberg_deletion", "iceberg_audit", "iceberg_bound", "iceberg_count",
		"iceberg_group", "merge_cursor", "compaction", "bucket_location"},
	Roles: Roles{Erase: noRecords, Verify: noObjects, Collect: noObjects,
		Backup:  none("a restore needs none of it"),
		Restore: none("migrations and brokers write it again")},
}, {
	Name: Logs,
	Files: []string{"{log}/{offset}.(log|index|timeindex|txnindex|snapshot)[.cleaned|.swap|.deleted][.tmp]",
		"{log}/(partition.metadata|leader-epoch-checkpoint|varve-unclosed)[.tmp]",
		"{log}/(room|{offset}.prepending[.tmp]).tmp", "({log}|{id}).tmp", "varve-journal-(0|1)", "varve-reserve",
		"(recovery-point|log-start|replication|cleaner)-offset-checkpoint[.tmp]", "varve-thinned-checkpoint[.tmp]"},
	Roles: Roles{Collect: noObjects,
		Backup:  none("segments and tails are its copy"),
		Restore: with(Topics, "logs are kept, or given up if the disks are lost"),
		Erase:   step("rewrites segments, empties journals, and waits for temporary files to go"),
		Verify:  none("each broker scrubs its own disks")},
}, {
	Name: Cache,
	Files: []string{"remote-log-index-cache/{id}-{n}.(chunk|tmp)",
		"remote-log-index-cache/{id}-{n}-{id}-{n}.(pinned|tmp)"},
	Roles: Roles{Backup: temporary, Restore: temporary, Collect: noObjects,
		Erase:  with(Logs, "it is emptied, except for what is pinned of other topics"),
		Verify: none("each read checks a checksum")},
}, {
	Name: Probes,
	Keys: []string{"varve-check-({id}|liveness|liveness-response)", "varve-check-{id}-{n}", "varve-check-{id}/{path}"},
	Roles: Roles{Backup: temporary, Restore: temporary, Erase: noRecords, Verify: temporary,
		Collect: none("the command that probes deletes it")},
}, {
	Name: Restores,
	Keys: []string{"restores/{id}"},
	Roles: Roles{Backup: inBucket, Erase: noRecords,
		Restore: with(Owner, "the previous owner is recorded"),
		Verify:  none("there is nothing to compare it with"),
		Collect: none("it tells later restores whose uploads count")},
}, {
	Name: CloneMarker,
	Keys: []string{"varve-unfinished-clone"},
	Roles: Roles{Backup: temporary, Erase: noRecords, Verify: temporary,
		Restore: with(Owner, "it marks a clone's bucket until that has an owner"),
		Collect: none("the restore deletes it")},
}, {
	// Last, because its step opens the database to brokers.
	Name: Owner,
	Keys: []string{"varve-owner"},
	Roles: Roles{Backup: inBucket, Erase: noRecords,
		Restore: step("fences the old cluster before all other steps, and admits brokers after them"),
		Verify:  step("checks that the bucket belongs to this cluster"),
		Collect: none("it is never garbage")},
}}
