package shares

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/share/sharestate"
	"varve/internal/store/db"
	"varve/internal/store/schema"
)

// maxEpochs is how many leader epochs of a log a row stores.
const maxEpochs = 8

// ClaimShareStates gives rows to the leaders of their partitions, and fences all earlier claims. It drops
// what a row says of offsets at which the leader's log has other records.
//
// Each claim has an element of states, and one of refused: nil, sharestate.ErrNotFound, sharestate.ErrFenced,
// or that the row is damaged.
func (s *Store) ClaimShareStates(ctx context.Context, claims []sharestate.Claim) (states []sharestate.State,
	refused []error, err error) {
	var keys keyColumns
	for _, c := range claims {
		keys.add(c.Key)
	}

	var claimed []row
	err = s.db.Update(ctx, db.GroupOp("claim share partitions"), func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, schema.AskHistory); err != nil {
			return err
		}
		rows, err := readRows(ctx, tx, hasKey+locked, keys.args()...)
		if err != nil {
			return err
		}

		found := byKey(rows)
		claimed, states, refused = nil, make([]sharestate.State, len(claims)), make([]error, len(claims))
		for i, c := range claims {
			switch r, ok := found[c.Key]; {
			case !ok || r.currentEpoch < 0:
				refused[i] = sharestate.ErrNotFound
			case c.LeaderEpoch != r.currentEpoch || c.LeaderEpoch < r.LeaderEpoch:
				refused[i] = sharestate.ErrFenced
			case r.damage != nil:
				refused[i] = r.damage
			default:
				r = r.claimedBy(c)
				found[c.Key], states[i], claimed = r, r.State, append(claimed, r)
			}
		}
		return saveRows(ctx, tx, claimed)
	})
	if err != nil {
		return nil, nil, err
	}
	s.memory.Keep(Change{rows: claimed})
	return states, refused, nil
}

func (r row) claimedBy(c sharestate.Claim) row {
	r.Progress = r.Truncate(sharestate.Divergence(r.LeaderEpoch, r.epochs, c.Epochs))
	r.LeaderEpoch, r.Sequence = c.LeaderEpoch, r.NextClaim()
	r.epochs = c.Epochs[max(0, len(c.Epochs)-maxEpochs):]
	return r
}

// WriteShareStates replaces the progress in claimed rows, in one round trip, and returns the keys of those
// that it has written. The others are fenced or deleted. The states must be valid, and have distinct keys.
// An attempt that is repeated, or commits late, does no harm.
func (s *Store) WriteShareStates(ctx context.Context, states []sharestate.State) (map[sharestate.Key]bool, error) {
	var keys keyColumns
	n := len(states)
	stateEpochs, leaderEpochs, sequences := make([]int64, n), make([]int32, n), make([]int64, n)
	starts, ranges, archiving := make([]int64, n), make([][]byte, n), make([]bool, n)
	lost := make([]*string, n)
	for i, st := range states {
		keys.add(st.Key)
		stateEpochs[i], leaderEpochs[i], sequences[i] = st.StateEpoch, st.LeaderEpoch, st.Sequence
		starts[i], ranges[i], archiving[i] = st.StartOffset, st.EncodeRanges(), st.Count(sharestate.Archiving) > 0
		lost[i] = encodeLost(st.Lost)
	}

	var rows []row
	var anyBegins bool
	scan := func(from pgx.CollectableRow) (row, error) {
		var begins bool
		r, err := scanRow(from, &begins)
		anyBegins = anyBegins || begins
		return r, err
	}
	err := s.db.UpdateAtOnce(ctx, db.GroupOp("write share partitions"), func() *pgx.Batch {
		var b pgx.Batch
		b.Queue(schema.AskHistory)
		b.Queue(writeStates, keys.args(stateEpochs, leaderEpochs, sequences, starts, ranges, archiving, lost)...).
			Query(func(result pgx.Rows) (err error) {
				rows, err = pgx.CollectRows(result, scan)
				return err
			})
		return &b
	})
	if err != nil {
		return nil, err
	}

	s.memory.Keep(Change{rows: rows})
	if anyBegins { // tells the controller, which takes a backup; if this fails, the periodic one has to do
		_ = s.db.Change(ctx, db.GroupOp("announce start offsets"),
			func(context.Context, pgx.Tx) (bool, error) { return true, nil })
	}
	written := make(map[sharestate.Key]bool, len(rows))
	for _, r := range rows {
		written[r.Key] = true
	}
	return written, nil
}

// writeStates hides the lengths of its arrays in subqueries, so that Postgres keeps one plan for it.
const writeStates = `WITH w AS MATERIALIZED (
		SELECT c.*, s.start_offset < 0 AS begins
		FROM unnest((SELECT $1::bytea[]), (SELECT $2::uuid[]), (SELECT $3::int[]), (SELECT $4::bigint[]),
			(SELECT $5::int[]), (SELECT $6::bigint[]), (SELECT $7::bigint[]), (SELECT $8::bytea[]),
			(SELECT $9::boolean[]), (SELECT $10::text[]))
			AS c (group_id, topic_id, partition, state_epoch, leader_epoch, sequence, start_offset, ranges, archiving,
				lost)
		JOIN share_partition AS s USING (group_id, topic_id, partition, state_epoch, leader_epoch)
		WHERE s.sequence <= c.sequence` + locked + `)
	UPDATE share_partition AS s
	SET sequence = w.sequence, start_offset = w.start_offset, ranges = w.ranges, archiving = w.archiving,
		lost = w.lost::jsonb
	FROM w WHERE s.group_id = w.group_id AND s.topic_id = w.topic_id AND s.partition = w.partition
	RETURNING ` + rowColumns + `, w.begins`
