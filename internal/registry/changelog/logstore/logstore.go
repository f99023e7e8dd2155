// Package logstore defines what the registry's change log needs of the metadata database.
package logstore

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"
)

// A Position names an entry for good. The zero value is before all entries.
type Position struct {
	Epoch int64 // rises with each recovery
	Seq   int64 // one more than that of the entry before
}

// Compare orders positions by epoch, and then by sequence number.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Seq, q.Seq))
}

// After reports whether p is later than q.
func (p Position) After(q Position) bool { return p.Compare(q) > 0 }

// A Row is an encoded entry.
type Row struct {
	Position
	Data string
}

// Head is the state of the log's end. Times are by Postgres's clock.
type Head struct {
	Last       Position // was appended last; it is pending unless it is Published
	Published  Position // the last entry that readers may see
	AppendedAt time.Time
	Revision   int64 // grows whenever entries are inserted
	Stale      bool  // the database may have lost entries, or has got some back: the log needs a recovery

	Cluster   uuid.UUID
	HasBucket bool
	History   uuid.UUID
	Settled   bool      // the brokers have agreed on History
	SettledAt time.Time // 1970 for the first history
	StartedAt time.Time // of the Postgres server
	Now       time.Time
}

// Store has the log. It is safe for concurrent use. After an error, a write may have happened.
type Store interface {
	// Head takes one query.
	Head(ctx context.Context) (Head, error)
	// Read returns the rows in (after, through], in order.
	Read(ctx context.Context, after, through Position) ([]Row, error)
	// Positions returns those of all rows, in order.
	Positions(ctx context.Context) ([]Position, error)

	// Append makes row the pending entry, and clears Stale; a nil row only does the latter. It returns false
	// if entries were inserted since seen, or if the server or its history is another one.
	Append(ctx context.Context, seen Head, row *Row) (bool, error)
	// Publish shows a pending entry to readers, and notifies the brokers. It may be repeated. It returns false if a
	// recovery has to decide about the entry, or has done so.
	Publish(ctx context.Context, p Position) (bool, error)
	// Insert adds the rows that the database lacks. If there are any, it sets Stale.
	Insert(ctx context.Context, rows []Row) error

	// Remember keeps the newest rows in memory, for this broker's report after a failover.
	Remember(rows []Row)
	// Remembered returns them.
	Remembered() []Row
}
