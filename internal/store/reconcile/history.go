package reconcile

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/txn"
	"varve/metadata"
)

// History is the row of table history, and what goes with it.
type History struct {
	Server  string // the history that the server writes
	Settled string // the one that the brokers have agreed on
	opened  string // the one that round is about
	id      uuid.UUID
	before  uuid.UUID
	known   uuid.UUID // the history that the latest memory is of
	version int64     // of the settlement
	round   metadata.Hearing
	now     time.Time
}

const selectHistory = `SELECT server_history(), server, opened, history_id, before_id, known_id, settled_version,
		greatest(opened_at, 'epoch'), found_version, known_version, awaited, heard, attested,
		greatest(objected_until, 'epoch'), clock_timestamp()
	FROM history`

// LockHistory locks the row before anything else, so that one report comes after the other.
func LockHistory(ctx context.Context, tx pgx.Tx) (r History, err error) {
	err = r.scan(tx.QueryRow(ctx, selectHistory+` FOR UPDATE`))
	return r, err
}

func (r *History) scan(row pgx.Row) error {
	var awaited, heard []int32
	err := row.Scan(&r.Server, &r.Settled, &r.opened, &r.id, &r.before, &r.known, &r.version, &r.round.OpenedAt,
		&r.round.Found, &r.round.Known, &awaited, &heard, &r.round.Attested, &r.round.ObjectedUntil, &r.now)
	r.round.Awaited = db.BrokerIDs(awaited)
	r.round.Heard = db.BrokerIDs(heard)
	return err
}

// reopen opens the settled history again if t knows that the database lacks commits of it: somebody
// has put an earlier state back. Then no change is accepted until the brokers have agreed anew. It
// returns true if it did so.
func reopen(ctx context.Context, tx pgx.Tx, t metadata.Testimony) (bool, error) {
	if !t.Reopens || t.Memory == nil {
		return false, nil
	}
	tag, err := tx.Exec(ctx, db.ReopenHistory, t.Memory.History.ID)
	return tag.RowsAffected() > 0, err
}

// openReconciliation returns r with a new reconciliation, about what the server writes now.
func openReconciliation(ctx context.Context, tx pgx.Tx, r History) (History, error) {
	brokers, err := image.ReadBrokers(ctx, tx, ``)
	if err != nil {
		return r, err
	}
	var version int64
	if err := tx.QueryRow(ctx, `SELECT v FROM meta_version`).Scan(&version); err != nil {
		return r, err
	}

	r.opened = r.Server
	r.known = r.id
	r.round = metadata.OpenHearing(version, brokers, r.now)
	return r, nil
}

// save writes how far the reconciliation has come.
func (r History) save(ctx context.Context, tx pgx.Tx) error {
	h := r.round
	_, err := tx.Exec(ctx,
		`UPDATE history SET opened = $1, opened_at = $2, found_version = $3, known_version = $4, awaited = $5,
			heard = $6, attested = $7, objected_until = $8, known_id = $9`,
		r.opened, h.OpenedAt, h.Found, h.Known, db.Int32s(h.Awaited), db.Int32s(h.Heard), h.Attested, h.ObjectedUntil,
		r.known)
	return err
}

// settleHistory makes what the server writes the history that the brokers agree on. It has
// everything begin new epochs: the lost commits may have given out some that nobody remembers.
func (r History) settleHistory(ctx context.Context, tx pgx.Tx) error {
	floor := metadata.EpochFloor(r.now)

	// All changes of the metadata wait meanwhile, so the statements go in batches.
	var settle pgx.Batch
	settle.Queue(`UPDATE history SET server = opened, before_id = known_id, history_id = gen_random_uuid(),
			settled_at = clock_timestamp(), settled_version = (SELECT greatest(v, $1) + $2 FROM meta_version)`,
		max(r.round.Known, int64(floor)), metadata.EpochGap)

	// A broker that comes late is compared with the partitions as they are before their epochs
	// rise.
	settle.Queue(`DELETE FROM settled_partition`)
	settle.Queue(`INSERT INTO settled_partition SELECT topic_id, partition, partition_epoch FROM partition`)
	if err := tx.SendBatch(ctx, &settle).Close(); err != nil {
		return err
	}

	if err := raiseAll(ctx, tx, floor, metadata.EpochGap); err != nil {
		return err
	}

	// No more reports are awaited. So it is known which transactions are decided.
	var finish pgx.Batch
	finish.Queue(txn.CommitDecidedOffsets, int16(metadata.Committed))
	finish.Queue(txn.DropDecidedOffsets, txn.WithoutDecision)

	// db.RaiseVersion adds the one that is missing here.
	finish.Queue(`UPDATE meta_version SET v = (SELECT settled_version - 1 FROM history)`)
	finish.Queue(db.RaiseVersion, db.NotifyChannel)
	return tx.SendBatch(ctx, &finish).Close()
}

// BeginHistory settles a new history without a reconciliation.
func BeginHistory(ctx context.Context, tx pgx.Tx, r History) error {
	r, err := openReconciliation(ctx, tx, r)
	if err == nil {
		err = r.save(ctx, tx)
	}
	if err != nil {
		return err
	}
	return r.settleHistory(ctx, tx)
}
