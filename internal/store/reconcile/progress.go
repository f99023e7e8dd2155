package reconcile

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// progress is how far the reconciliation has come, as read without locks.
//
// Reports run one at a time, and each takes many round trips. So a broker that was heard must not get in line before
// one that was not: the reconciliation could time out without that one's memory.
type progress struct {
	History
	reachable []metadata.BrokerID // the brokers whose heartbeats arrive
}

// readProgress uses the connection that loads images, because the others may all be waiting for a report's locks.
func (s *Store) readProgress(ctx context.Context) (progress, error) {
	var p progress
	read := func(ctx context.Context, tx pgx.Tx) error {
		var b pgx.Batch
		b.Queue(selectHistory).QueryRow(p.scan)
		b.Queue(`SELECT array(SELECT broker_id FROM broker_lease WHERE expires_at > clock_timestamp() + ttl / 2)`).
			QueryRow(p.scanReachable)
		return tx.SendBatch(ctx, &b).Close()
	}

	err := s.db.Transact(ctx, db.ForImages, testifyOp, db.SnapshotTx, read)
	return p, err
}

func (p *progress) scanReachable(row pgx.Row) error {
	var ids []int32
	err := row.Scan(&ids)
	p.reachable = db.BrokerIDs(ids)
	return err
}

// isOpen returns true if a reconciliation is under way about what the server writes. A standby writes nothing.
func (p *progress) isOpen() bool {
	return p.Server != "" && p.Server != p.Settled && p.Server == p.opened
}

// hasHeard returns true if t repeats a report that this database has taken in.
func (p *progress) hasHeard(t metadata.Testimony) bool {
	if t.Memory == nil || t.Objects || t.Reopens || !slices.Contains(p.round.Heard, t.By) {
		return false
	}
	if p.isOpen() {
		return t.Memory.Version <= p.round.Known && (p.round.Attested || !t.Attests)
	}

	// The old primary lists who was heard, too, but in an earlier reconciliation.
	return p.Server == p.Settled && p.before == t.Memory.History.ID
}

// canPostpone returns true if the reconciliation goes on, and does not need t now.
func (p *progress) canPostpone(t metadata.Testimony) bool {
	if !p.isOpen() || p.round.Over(p.now) {
		return false
	}

	onlyAsks := t.By == metadata.NoBroker && t.Memory == nil && !t.Objects && !t.Attests
	if onlyAsks {
		return true
	}

	// While only absent brokers are awaited, a report is repeated: it may have gained copies of their decisions.
	return p.hasHeard(t) && slices.ContainsFunc(p.reachable, p.awaits)
}

func (p *progress) awaits(id metadata.BrokerID) bool {
	return slices.Contains(p.round.Awaited, id) && !slices.Contains(p.round.Heard, id)
}
