package manifest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/topics"
	"varve/metadata"
)

// claimTime is how long a deleter has for the segments it claimed before another may claim them.
const claimTime = 5 * time.Minute

// Claim is the end of the claim on a segment, or null. What can be brought back has a hold in the
// same column, for brokers of a release that knows no Config.Undelete: they pass over the segment
// until the hold ends. That is at a whole second, which tells it from a claim. One claim in a
// million ends so, too, and is ignored: then two brokers delete the same objects, which does no
// harm.
//
// What is shared has a hold without an end, which counts for all brokers (releaseObjects).
const Claim = `nullif(claimed_until, date_trunc('second', claimed_until))`

// ReasonGivenUp is why an intent was doomed that has never become live.
const ReasonGivenUp = "upload given up"

// ReasonsToStay lists the reasons for which segments are doomed, but stay in the bucket for the
// time of Config.Undelete. They get the hold.
func ReasonsToStay() []string { return append(metadata.RetentionReasons(), metadata.ReasonMerged) }

// SegmentColumns are the columns of remote_segment that ScanSegment reads.
const SegmentColumns = `segment_id, topic_id, partition, base_offset, end_offset, leader_epoch, state, max_timestamp,
	log_bytes, idx_bytes, log_crc32c, has_txn_index, uploader, created_at, changed_at, reason,
	coalesce(stored_bytes, 0) AS stored_bytes, coalesce(storage_class, '') AS storage_class,
	coalesce(compacted_to, 0) AS compacted_to, ` + sharedSegment

// sharedSegment selects what a row shares, as metadata.RemoteSegment in JSON. The names of o are
// none of the table's, so that shares is that of the row itself.
const sharedSegment = `CASE WHEN shares IS NOT NULL THEN (SELECT described FROM (SELECT segment_id AS id,
		jsonb_build_object('ID', segment_id, 'TopicPartition', jsonb_build_object('TopicID', topic_id, 'Partition', partition),
			'BaseOffset', base_offset, 'EndOffset', end_offset, 'LeaderEpoch', leader_epoch, 'State', state,
			'MaxTimestamp', max_timestamp, 'LogBytes', log_bytes, 'IdxBytes', idx_bytes, 'LogCRC32C', log_crc32c,
			'HasTxnIndex', has_txn_index, 'StoredBytes', stored_bytes, 'StorageClass', storage_class,
			'CompactedTo', compacted_to)
		AS described FROM remote_segment) AS o WHERE o.id = shares) END AS shared`

// ScanSegment reads a row of SegmentColumns.
func ScanSegment(row pgx.CollectableRow) (s metadata.RemoteSegment, err error) {
	err = row.Scan(&s.ID, &s.TopicPartition.TopicID, &s.TopicPartition.Partition, &s.BaseOffset, &s.EndOffset,
		&s.LeaderEpoch, &s.State, &s.MaxTimestamp, &s.LogBytes, &s.IdxBytes, &s.LogCRC32C, &s.HasTxnIndex, &s.Uploader,
		&s.CreatedAt, &s.ChangedAt, &s.Reason, &s.StoredBytes, &s.StorageClass, &s.CompactedTo, &s.Shares)
	return s, err
}

// AddIntent records that seg.Uploader is about to upload a segment. Repeating it with the same id
// is harmless. It fails with FENCED_LEADER_EPOCH if the uploader no longer leads in
// seg.LeaderEpoch, and with UNKNOWN_TOPIC_OR_PARTITION if the partition is gone.
func (s *Store) AddIntent(ctx context.Context, seg metadata.RemoteSegment) error {
	return s.db.Update(ctx, db.TieringOp("add upload intent"), func(ctx context.Context, tx pgx.Tx) error {
		if err := cluster.LockLed(ctx, tx, seg.TopicPartition, seg.Uploader, seg.LeaderEpoch, `FOR SHARE`); err != nil {
			return err
		}
		return InsertIntent(ctx, tx, seg, seg.Uploader)
	})
}

// OverlapError says that another live segment covers some of the offsets: the database refused the
// commit.
type OverlapError struct {
	Segment metadata.RemoteSegment
}

func (e *OverlapError) Error() string {
	return fmt.Sprintf("segment %s of %s [%d,%d) overlaps a live one", e.Segment.ID, e.Segment.TopicPartition,
		e.Segment.BaseOffset, e.Segment.EndOffset)
}

// CommitSegment makes the intent of seg a live segment, with the sizes, checksums and largest
// timestamp of seg. It is fenced by the leader epoch, as AddIntent, and fails with the same errors.
// Repeating it with the same id is harmless. If the connection breaks at COMMIT, it reads what
// became of it.
//
// tiered is where live segments end as far as the uploader knows. seg may fill a gap before that.
//
// It fails with KAFKA_STORAGE_ERROR
//   - if another live segment covers some of the offsets (an *OverlapError);
//   - if the intent was given up meanwhile: the segment has to be uploaded again under a new id;
//   - if live segments and the log start do not reach tiered, because Postgres lost a commit: what
//     comes before seg has to be uploaded again first.
func (s *Store) CommitSegment(ctx context.Context, seg metadata.RemoteSegment, tiered int64) error {
	return s.commitEdit(ctx, db.TieringOp("commit segment"), metadata.SegmentEdit{Partition: seg.TopicPartition,
		Fence: uploaderOf(seg), Cause: metadata.CauseUpload, Add: []metadata.RemoteSegment{seg}, Tiered: tiered})
}

// uploaderOf returns the leader that has uploaded seg.
func uploaderOf(seg metadata.RemoteSegment) metadata.Fence {
	return metadata.Fence{Leader: seg.Uploader, Epoch: seg.LeaderEpoch}
}

// CheckCommitted returns nil if seg's row is live already, else why it cannot become so.
func CheckCommitted(ctx context.Context, q db.Querier, seg metadata.RemoteSegment) error {
	var state metadata.SegmentState
	err := q.QueryRow(ctx, `SELECT state FROM remote_segment WHERE segment_id = $1`, seg.ID).Scan(&state)
	if errors.Is(err, pgx.ErrNoRows) {
		return kafkaerr.New(kerr.KafkaStorageError, "segment %s has no intent", seg.ID)
	}
	if err == nil && state != metadata.SegmentLive {
		return kafkaerr.New(kerr.KafkaStorageError, "segment %s is in state %d", seg.ID, state)
	}
	return err
}

// resolveCommit finds out what became of a COMMIT whose answer was lost. While Postgres is away
// that cannot be known, and the original error stays: the caller repeats CommitSegment, which is
// idempotent.
func (s *Store) resolveCommit(ctx context.Context, o db.Op, seg metadata.RemoteSegment, lost error) error {
	err := s.db.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error { return CheckCommitted(ctx, tx, seg) })
	if err != nil {
		return lost
	}
	return nil
}

// LiveSegments lists live rows of tp with EndOffset > from, by base offset, at most limit.
func (s *Store) LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	var out []metadata.RemoteSegment
	err := s.db.Query(ctx, db.SegmentOp("list live segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment
			WHERE topic_id = $1 AND partition = $2 AND end_offset > $3 AND state = 1 ORDER BY end_offset LIMIT $4`,
			tp.TopicID, tp.Partition, from, limit)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, ScanSegment)
		return err
	})
	return out, err
}

// SegmentsNewerThan lists live rows of tp with MaxTimestamp > after, in ms, by base offset, at most limit. It may scan
// all rows of the partition.
func (s *Store) SegmentsNewerThan(ctx context.Context, tp metadata.TopicPartition, after int64,
	limit int) ([]metadata.RemoteSegment, error) {
	var out []metadata.RemoteSegment
	err := s.db.Query(ctx, db.SegmentOp("list live segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment
			WHERE topic_id = $1 AND partition = $2 AND max_timestamp > $3 AND state = 1 ORDER BY end_offset LIMIT $4`,
			tp.TopicID, tp.Partition, after, limit)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, ScanSegment)
		return err
	})
	return out, err
}

// NamedSegments returns which of ids have a row that names objects in the bucket: an intent, a live
// segment or a doomed one. The row of a segment that is gone names none.
func (s *Store) NamedSegments(ctx context.Context, ids []uuid.UUID) (map[uuid.UUID]bool, error) {
	var named map[uuid.UUID]bool
	err := s.db.Query(ctx, db.SegmentOp("find the rows of objects"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT segment_id FROM remote_segment
			WHERE segment_id = ANY ($1) AND state <> 3`, ids)
		if err != nil {
			return err
		}

		named = map[uuid.UUID]bool{}
		var id uuid.UUID
		_, err = pgx.ForEachRow(rows, []any{&id}, func() error { named[id] = true; return nil })
		return err
	})
	return named, err
}

// DisownSegments makes live segments ids of tp doomed although they may reach beyond the log start,
// fenced by the leader epoch: the leader's log has other records at their offsets, and will be
// uploaded in their place. Ids that are not live, or not of tp, are left as they are.
func (s *Store) DisownSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, ids []uuid.UUID, reason string) error {
	return s.commitEdit(ctx, db.TieringOp("disown segments"), metadata.SegmentEdit{Partition: tp,
		Fence: metadata.Fence{Leader: self, Epoch: leaderEpoch}, Cause: metadata.CauseDisown, Reason: reason,
		Remove: ids})
}

// doomDeleted dooms up to limit live segments of topics that were deleted, as of their deletion,
// and forgets topics that have none. It also forgets those that exist: a broker that came late has
// remembered that they were restored. more is true if there may be further ones.
func doomDeleted(ctx context.Context, tx pgx.Tx, limit int) (more bool, err error) {
	// Both look topic by topic, in an index: there may be millions of live segments, and hardly
	// ever a deleted topic. Without ORDER BY, Postgres would expect a scan to find one soon.
	_, err = tx.Exec(ctx, `DELETE FROM deleted_topic d
		WHERE (SELECT segment_id FROM remote_segment s WHERE s.topic_id = d.topic_id AND state = 1
				ORDER BY partition, end_offset LIMIT 1) IS NULL
			OR EXISTS (SELECT FROM topic t WHERE t.topic_id = d.topic_id)`)
	if err != nil {
		return false, err
	}

	tag, err := tx.Exec(ctx, `WITH live AS MATERIALIZED (SELECT segment_id, deleted_at
			FROM (SELECT * FROM deleted_topic ORDER BY deleted_at LIMIT $1 FOR UPDATE SKIP LOCKED) d
			CROSS JOIN LATERAL (SELECT segment_id FROM remote_segment s WHERE s.topic_id = d.topic_id AND state = 1
				ORDER BY partition, end_offset LIMIT $1) s LIMIT $1)
		UPDATE remote_segment s SET state = 2, changed_at = deleted_at, reason = 'topic deleted' FROM live WHERE s.segment_id = live.segment_id`, limit)
	return tag.RowsAffected() >= int64(limit), err
}

// heldLookedAt is how many doomed segments that are shared one call looks at, on each side of a
// random one. There may be millions, and a statement that looks at all of them takes too long.
const heldLookedAt = 1_000

// releaseObjects lets doomed segments be deleted that were shared, and are no longer. Where very
// many are shared, it takes several calls until each was looked at.
//
// Those that were removed or merged get the hold against brokers of a release that does not know
// it, for the time of undelete since they were doomed. So do the inputs of compaction, for other forks.
func releaseObjects(ctx context.Context, tx pgx.Tx, undelete time.Duration) error {
	const held = `SELECT segment_id FROM remote_segment WHERE claimed_until = 'infinity' AND segment_id `
	_, err := tx.Exec(ctx, `UPDATE remote_segment
		SET claimed_until = CASE WHEN reason = ANY ($4) THEN date_trunc('second', changed_at + $3::interval) END
		WHERE segment_id IN (SELECT segment_id FROM remote_segment AS o
		WHERE state = 2 AND NOT EXISTS (SELECT FROM remote_segment AS f WHERE f.shares = o.segment_id)
			AND segment_id IN ((`+held+`>= $1 ORDER BY segment_id LIMIT $2)
				UNION ALL (`+held+`< $1 ORDER BY segment_id DESC LIMIT $2))
		FOR UPDATE SKIP LOCKED)`, uuid.New(), heldLookedAt, undelete,
		append(ReasonsToStay(), metadata.ReasonCompacted))
	return err
}

// notStaying holds for doomed segments that stay for no longer time than grace, or have done so.
const notStaying = `changed_at <= (SELECT clock_timestamp() - @grace::interval)
	AND (reason <> ALL (@stay) OR changed_at <= (SELECT clock_timestamp() - @undelete::interval))`

// DueSegments selects the segments whose objects may be deleted, in the order in which they go.
// There may be millions of doomed ones. So each part walks an index of its own (migration 25), in
// which hardly any other segments come before the due ones. Each time is read once, by a SELECT:
// else no index can be searched for it.
var DueSegments = []string{
	// Nobody has held or claimed these.
	`state = 2 AND claimed_until IS NULL AND ` + notStaying + ` ORDER BY changed_at`,
	// These have a hold, which may last longer than the time of undelete that is set by now.
	`state = 2 AND claimed_until <> 'infinity' AND ` + Claim + ` IS NULL AND changed_at <=
		(SELECT clock_timestamp() - greatest(@grace::interval, @undelete::interval)) ORDER BY changed_at`,
	// These are uploads that were given up.
	`state = 0 AND changed_at <= (SELECT clock_timestamp() - @intentGrace::interval) AND (SELECT settled_at <=
		clock_timestamp() - @intentGrace::interval FROM history) ORDER BY changed_at`,
	// The claims on these have ended.
	`state = 2 AND claimed_until < (SELECT clock_timestamp()) AND ` + notStaying + ` ORDER BY claimed_until`,
}

// claimDue claims up to limit of DueSegments. args are their arguments.
func claimDue(ctx context.Context, tx pgx.Tx, limit int, args pgx.NamedArgs) (out []metadata.RemoteSegment, err error) {
	args["claimTime"] = claimTime
	free, err := notHeld(ctx, tx, args)
	if err != nil {
		return nil, err
	}
	for _, due := range DueSegments {
		if len(out) >= limit {
			break
		}
		args["limit"] = limit - len(out)

		// Other brokers claim at the same time, and take the rows that this one has not locked.
		rows, err := tx.Query(ctx, `UPDATE remote_segment
			SET claimed_until = clock_timestamp() + @claimTime::interval, state = 2,
				changed_at = CASE state WHEN 0 THEN clock_timestamp() ELSE changed_at END,
				reason = CASE state WHEN 0 THEN '`+ReasonGivenUp+`' ELSE reason END
			WHERE segment_id IN (SELECT segment_id FROM remote_segment WHERE `+free+due+`
				LIMIT @limit FOR UPDATE SKIP LOCKED)
			RETURNING `+SegmentColumns, args)
		if err != nil {
			return nil, err
		}
		some, err := pgx.CollectRows(rows, ScanSegment)
		if err != nil {
			return nil, err
		}
		out = append(out, some...)
	}
	return out, nil
}

// SegmentsToDelete claims up to limit segments whose objects may be deleted:
//   - segments that have been doomed for longer than grace. Those of a deleted topic count as
//     doomed since its deletion. Those that retention has removed stay for the time of
//     Config.Undelete, if that is longer: their records can be brought back. So do those that were
//     merged: a database that has forgotten the merge needs them.
//   - intents that are older than intentGrace. They become doomed here, so that their upload can no
//     longer be committed.
//
// An intent counts as no older than the history of this database (history.settled_at). A backup has
// as an intent what was being uploaded when it was made, and that may have become live in the
// database for which the backup stands in. An operator who goes back to that database needs the
// objects.
//
// A segment whose objects another topic shares stays. One that shares objects (Shares) has none to
// delete. What a pending restore holds stays, too (HoldObjects).
//
// A claim that is not followed by MarkGone expires. Such a segment comes after those that nobody
// has claimed yet.
//
// more is true if deleted topics may have further segments, which the next call looks at. That
// holds also if out is empty: other topics may share all objects of those that this call looked at.
func (s *Store) SegmentsToDelete(ctx context.Context, grace, intentGrace time.Duration,
	limit int) (out []metadata.RemoteSegment, more bool, err error) {
	if err := s.topics.PutAwayErased(ctx); err != nil {
		return nil, false, err
	}
	err = s.db.Update(ctx, db.TieringOp("claim segments to delete"), func(ctx context.Context, tx pgx.Tx) error {
		// A doomed segment may be live again in what the database has forgotten.
		if _, err := tx.Exec(ctx, `SELECT settled_history()`); err != nil {
			return err
		}
		if err := topics.EndKept(ctx, tx); err != nil {
			return err
		}
		if more, err = doomDeleted(ctx, tx, limit); err != nil {
			return err
		}
		if err := releaseObjects(ctx, tx, s.db.Undelete()); err != nil {
			return err
		}

		out, err = claimDue(ctx, tx, limit, pgx.NamedArgs{"grace": grace, "intentGrace": intentGrace,
			"undelete": s.db.Undelete(), "stay": ReasonsToStay()})
		return err
	})
	return out, more, err
}

// MarkGone records that the objects of doomed segments no longer exist. The rows stay as the ledger
// of deletions until PruneLedger.
func (s *Store) MarkGone(ctx context.Context, ids []uuid.UUID) error {
	return s.db.Update(ctx, db.TieringOp("mark segments gone"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx,
			`UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(), claimed_until = NULL
			WHERE segment_id = ANY ($1) AND state = 2`, ids)
		return err
	})
}

// PruneLedger forgets up to limit segments that have been gone for longer than keep, and returns
// how many. One that another segment still names stays (RemoteSegment.Shares): a restored database
// may have lost that the objects are gone for both. So does an accepted loss.
// Reports of damage go as soon as their segment is not live.
func (s *Store) PruneLedger(ctx context.Context, keep time.Duration, limit int) (int, error) {
	var n int
	err := s.db.Update(ctx, db.TieringOp("prune deletion ledger"), func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `DELETE FROM remote_segment WHERE segment_id IN (
			SELECT segment_id FROM remote_segment AS o WHERE state = 3 AND changed_at < clock_timestamp() - $1::interval
				AND NOT EXISTS (SELECT FROM remote_segment AS f WHERE f.shares = o.segment_id)
				AND NOT `+IsAcceptedLoss+`
			ORDER BY changed_at LIMIT $2 FOR UPDATE SKIP LOCKED)`, keep, limit)
		if err != nil {
			return err
		}
		n = int(tag.RowsAffected())
		return pruneReports(ctx, tx)
	})
	return n, err
}

// A Removal is a segment that was taken out of the history, and why.
type Removal struct {
	metadata.RemoteSegment                   // ChangedAt is when it was doomed, or its objects deleted
	By                     metadata.BrokerID // NoBroker: not known
}

// Removals lists the newest removals of a topic, as long as the ledger has them (PruneLedger).
// Segments that were merged or compacted are not among them. limit bounds how many.
func (s *Store) Removals(ctx context.Context, topic metadata.TopicID, limit int) ([]Removal, error) {
	var out []Removal
	err := s.db.ViewLong(ctx, db.TieringOp("list removals"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+RemovalColumns+` FROM remote_segment
			WHERE topic_id = $1 AND `+IsRemoval+` AND reason <> $3 ORDER BY changed_at DESC LIMIT $2`, topic, limit,
			metadata.ReasonCompacted)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, ScanRemoval)
		return err
	})
	return out, err
}

// IsRemoval is the predicate of the index remote_segment_removals. Postgres would not match it with a parameter.
const IsRemoval = `state IN (2, 3) AND reason <> '` + metadata.ReasonMerged + `'`

// RemovalColumns are those that ScanRemoval reads.
const RemovalColumns = SegmentColumns + `, coalesce(doomed_by, -1)`

// ScanRemoval reads a row of RemovalColumns.
func ScanRemoval(row pgx.CollectableRow) (r Removal, err error) {
	g := &r.RemoteSegment
	err = row.Scan(&g.ID, &g.TopicPartition.TopicID, &g.TopicPartition.Partition, &g.BaseOffset, &g.EndOffset,
		&g.LeaderEpoch, &g.State, &g.MaxTimestamp, &g.LogBytes, &g.IdxBytes, &g.LogCRC32C, &g.HasTxnIndex,
		&g.Uploader, &g.CreatedAt, &g.ChangedAt, &g.Reason, &g.StoredBytes, &g.StorageClass, &g.CompactedTo,
		&g.Shares, &r.By)
	return r, err
}

// notHeld returns what a condition on segments has to begin with, so that it leaves out those that a
// pending restore holds. It adds its arguments to args.
//
// An erasure overrides the hold. It dooms objects with its keys, and waits for those that it has found
// through a fork and that were doomed already (undeleted).
func notHeld(ctx context.Context, tx pgx.Tx, args pgx.NamedArgs) (string, error) {
	var until *time.Time
	if err := tx.QueryRow(ctx, `SELECT (SELECT held_until FROM cluster)`).Scan(&until); err != nil || until == nil {
		return "", err
	}
	args["heldUntil"], args["erased"] = *until, metadata.ReasonErased
	return `(created_at > @heldUntil OR reason = @erased OR state = 2 AND reason <> ALL (@stay) AND segment_id IN (
		SELECT segment_id FROM erasure_finding JOIN erasure USING (erasure_id)
		WHERE done_at IS NULL AND NOT dry_run)) AND `, nil
}
