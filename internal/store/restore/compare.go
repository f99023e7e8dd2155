package restore

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/internal/store/image"
	"varve/metadata"
)

// A Comparison says what a database lacks of a backup in the bucket. The zero value says nothing.
type Comparison struct {
	Unsettled bool  // the brokers have yet to agree on the database, and may write back what it lacks
	Version   int64 // of the metadata, or the higher one that a broker has brought to the hearing
	// LostCommits says that the database has never had the backup's version, although its own may have caught up.
	LostCommits bool
	// LostTopics are those of the backup that were in lost commits. They also tell that a broker's memory fell short.
	LostTopics []uuid.UUID
}

// IsOlder reports whether the database lacks changes that the backup has.
func (c Comparison) IsOlder() bool { return c.LostCommits || len(c.LostTopics) > 0 }

// A Backup is what CompareBackup needs to know of one.
type Backup struct {
	metadata.Moment
	Restore     uuid.UUID         // the incarnation that has written it
	ServerStart string            // its meta_version.server_start; empty: it has none
	Topics      map[string]string // names by id
	Uncompared  []string          // the names of its notes of NoteUncomparedStart
}

// visibleTopics returns the ids of the topics that were not deleted yet.
func (b Backup) visibleTopics() (ids []string) {
	for id, name := range b.Topics {
		if !metadata.IsHidden(name) {
			ids = append(ids, id)
		}
	}
	return ids
}

// compareSQL has the backup's cluster, restore, history, version, time, topics, server start, visible topics and
// uncompared starts as parameters, and then image.UncomparedID and the seconds of deletions.EntriesKept.
//
// There are four signs that the database has never had the backup's version: it is lower now, or was at the last
// hearing, when the server was started, or when a broker started without this comparison. A backup of this very
// database from after such a start has its note, or is younger than the note if that was removed in lost commits.
//
// A sign alone does not count if a broker has written back a memory, which may lag a little behind the backup, and
// removes the notes. Nor does it if this very server has made the backup's version, and only its clock was set back.
//
// A topic that no table knows counts beside a sign. It counts without one if the deletion log would surely have its
// deletion: it was not deleted before the backup, that is recent, and no hearing has deleted topics since.
const compareSQL = `SELECT h.server <> server_history(), greatest(m.v, h.known_version),
		s.is_lower OR s.at_broker_start OR s.at_hearing AND h.known_version <= h.found_version
			OR s.at_start AND nullif($7::text, '')::timestamptz IS DISTINCT FROM pg_postmaster_start_time(),
		ARRAY(SELECT b.id::text FROM unnest($6::text[]::uuid[]) AS b (id)
			WHERE NOT EXISTS (SELECT FROM topic WHERE topic_id = b.id)
			AND NOT EXISTS (SELECT FROM kept_topic WHERE topic_id = b.id)
			AND NOT EXISTS (SELECT FROM deleted_topic WHERE topic_id = b.id)
			AND NOT EXISTS (SELECT FROM removal WHERE topic_id = b.id AND partition = -1)
			AND (s.is_lower OR s.at_hearing OR s.at_start OR s.at_broker_start
				OR s.logs_deletions AND b.id = ANY ($8::text[]::uuid[])))
	FROM cluster AS c, history AS h, meta_version AS m, LATERAL (SELECT
		$4::bigint > m.v AS is_lower,
		h.history_id <> $3::uuid AND $4::bigint > greatest(h.found_version, h.known_version) AS at_hearing,
		(h.history_id = $3::uuid AND $5::timestamptz < pg_postmaster_start_time()
			AND (to_jsonb(m) ->> 'server_start')::timestamptz = pg_postmaster_start_time()
			AND $4::bigint > (to_jsonb(m) ->> 'start_version')::bigint) IS TRUE AS at_start,
		EXISTS (SELECT FROM broker_config WHERE CASE WHEN broker_id = $10::int THEN $4::bigint > value::bigint
			AND $5::timestamptz < name::timestamptz AND (name = ANY ($9::text[])) IS NOT TRUE END) AS at_broker_start,
		h.history_id = $3::uuid AND $5::timestamptz > now() - $11::bigint * interval '1 s' AS logs_deletions) AS s
	WHERE c.cluster_id = $1::uuid
		AND coalesce(to_jsonb(c) ->> 'restore_id', '00000000-0000-0000-0000-000000000000')::uuid = $2::uuid`

// CompareBackup compares the database at url with a backup. It changes nothing. ok is false if they cannot be
// compared: the database has another cluster or incarnation, or a very old schema.
func CompareBackup(ctx context.Context, url string, b Backup) (c Comparison, ok bool, err error) {
	err = inLongTransaction(ctx, url, db.ConnectOp, func(tx pgx.Tx) error {
		const mode = pgx.QueryExecModeExec // see ReadIdentity
		var err error
		ok, err = hasComparedTables(ctx, tx)
		if err != nil || !ok {
			return err
		}

		var lost []string
		err = tx.QueryRow(ctx, compareSQL, mode, b.ClusterID.String(), b.Restore.String(), b.History.String(),
			b.Version, b.TakenAt, slices.Collect(maps.Keys(b.Topics)), b.ServerStart, b.visibleTopics(),
			b.Uncompared, int32(image.UncomparedID), int64(deletions.EntriesKept.Seconds())).
			Scan(&c.Unsettled, &c.Version, &c.LostCommits, &lost)
		if errors.Is(err, pgx.ErrNoRows) {
			ok = false
			return nil
		}
		for _, id := range lost {
			c.LostTopics = append(c.LostTopics, uuid.MustParse(id))
		}
		return err
	})
	return c, ok && err == nil, err
}

// hasComparedTables reports whether the schema has the tables of compareSQL, of which removal is the youngest.
func hasComparedTables(ctx context.Context, tx pgx.Tx) (has bool, err error) {
	err = tx.QueryRow(ctx, `SELECT to_regclass('removal') IS NOT NULL`, pgx.QueryExecModeExec).Scan(&has)
	return has, err
}
