package restore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
)

// NoteUncomparedStart stores the version of the database at url, for a broker that is about to raise it without having
// read the bucket's newest backup. CompareBackup goes by that version until ForgetUncomparedStarts.
//
// It does nothing if CompareBackup could not use the database, or if a hearing is due, which notes the version itself.
func NoteUncomparedStart(ctx context.Context, url string) error {
	return inLongTransaction(ctx, url, db.ConnectOp, func(tx pgx.Tx) error {
		const mode = pgx.QueryExecModeExec // see ReadIdentity
		isComparable, err := hasComparedTables(ctx, tx)
		if err != nil || !isComparable {
			return err
		}

		// The lock keeps a hearing from writing back a memory meanwhile, which has to remove the note.
		var isSettled bool
		err = tx.QueryRow(ctx, `SELECT server = server_history() FROM history FOR SHARE`, mode).Scan(&isSettled)
		if err != nil || !isSettled {
			return err
		}

		// With this lock, every backup of a later version has the note. The version stays, or it could catch up with
		// a broker's memory.
		_, err = tx.Exec(ctx, `INSERT INTO broker_config (broker_id, name, value)
			SELECT $1::int, to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'), v::text
			FROM (SELECT v FROM meta_version FOR SHARE) AS m ON CONFLICT DO NOTHING`, mode, int32(image.UncomparedID))
		return err
	})
}

// ForgetUncomparedStarts removes these notes of NoteUncomparedStart, after a comparison has found nothing lost.
func ForgetUncomparedStarts(ctx context.Context, url string, starts []string) error {
	return inLongTransaction(ctx, url, db.ConnectOp, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `DELETE FROM broker_config WHERE broker_id = $1 AND name = ANY ($2)`,
			int32(image.UncomparedID), starts)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		_, err = db.NextVersion(ctx, tx)
		return err
	})
}
