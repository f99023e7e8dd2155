package schema

import "varve/metadata"

// IsHidden holds for a row t of topic that is hidden.
const IsHidden = `t.name IN ('` + metadata.DeletedPrefix + `' || t.topic_id, '` + metadata.HiddenPrefix +
	`' || t.topic_id)`

// ShownName is how reports name a row t of topic.
const ShownName = `coalesce((SELECT k.name || ' (deleted)' FROM kept_topic AS k
	WHERE k.topic_id = t.topic_id AND ` + IsHidden + `), t.name)`

// GroupOffsets is a subquery with the committed offsets of consumer groups and the start offsets of share
// groups, without those in deleted topics.
const GroupOffsets = `(SELECT group_id, topic_id, partition, off FROM grp_offset
	UNION ALL SELECT group_id, topic_id, partition, start_offset FROM share_partition JOIN topic AS t USING (topic_id)
	WHERE start_offset >= 0 AND NOT ` + IsHidden + `)`

// SelectPendingRestore is a metadata.PendingRestore in JSON, or null.
const SelectPendingRestore = `(SELECT jsonb_build_object('at', restored_at, 'previous', previous_backups)
	FROM cluster WHERE restored_at IS NOT NULL)`

// IsKept holds for a kept_topic k whose time is not over. That of a topic which was deleted before a
// pending restore lasts until the acceptance.
const IsKept = `(k.ends_at > clock_timestamp()
	OR k.partitions <> '[]' AND k.deleted_at <= coalesce((SELECT held_until FROM cluster), '-infinity'))`

// AskHistory fails if Postgres has failed over or was restored, and the reconciliation is not over
// yet (see metadata.Hearing).
const AskHistory = `SELECT settled_history()`
