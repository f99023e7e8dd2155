package db

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A Purpose is what a DB has connections for. One may work while another does not: a changed
// password is noticed only by those that have to be made again.
type Purpose int

// Each purpose has connections of its own.
const (
	forWork Purpose = iota
	ForLeases
	ForImages
	forListen // LISTEN
)

// relapse is how long work counts as troubled after a failure on a connection that works. A probe
// that succeeds proves little then: Postgres may allow what the probe does, and refuse the rest.
const relapse = 3 * time.Second

// health keeps the last failure of each purpose, as long as it lasts. It is safe for concurrent use.
type health struct {
	relapse atomic.Int64 // a time.Duration; tests change it

	mu struct {
		sync.Mutex
		trouble map[Purpose]trouble
	}
}

// trouble is one failure.
type trouble struct {
	err error
	at  time.Time
}

// note takes the result of a call. A call that succeeds proves that its purpose works, except for
// work, which is of many kinds: see Trouble.
func (h *health) note(u Purpose, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	// Postgres works if it asks for another attempt, or waits for the brokers to agree.
	switch {
	case err != nil && unavailable(err) && !Retriable(err) && SQLState(err) != unsettledHistory:
		if h.mu.trouble == nil {
			h.mu.trouble = map[Purpose]trouble{}
		}
		h.mu.trouble[u] = trouble{err, time.Now()}
	case u != forWork:
		delete(h.mu.trouble, u)
	}
}

// forget ends the trouble of a purpose unless it has failed again since.
func (h *health) forget(u Purpose, t trouble) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.trouble[u].at.Equal(t.at) {
		delete(h.mu.trouble, u)
	}
}

// of returns the trouble of a purpose; its err is nil if there is none.
func (h *health) of(u Purpose) trouble {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.trouble[u]
}

// any returns a failure that lasts, nil if there is none.
func (h *health) any() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, u := range []Purpose{forWork, forListen, ForImages, ForLeases} {
		if t := h.mu.trouble[u]; t.err != nil {
			return t.err
		}
	}
	return nil
}

// describe says in a line what keeps the DB from using Postgres; empty: nothing.
func (h *health) describe() string {
	const longest = 300 // runes
	err := h.any()
	if err == nil {
		return ""
	}

	text := err.Error()
	if pg := (*pgconn.PgError)(nil); errors.As(err, &pg) {
		text = pg.Error()
	}

	// Heartbeats write the line into a column of text, which takes valid UTF-8 only.
	line := []rune(strings.Join(strings.Fields(strings.ToValidUTF8(text, "?")), " "))
	return string(line[:min(len(line), longest)])
}

// Trouble returns what keeps this DB from using Postgres as it should, an UnavailableError, or
// nil. Only after a failure does it ask Postgres, by a small change. So the end of an outage is
// noticed although nobody asks for anything meanwhile.
func (d *DB) Trouble(ctx context.Context) error {
	if t := d.health.of(forWork); t.err != nil {
		err := d.Transact(ctx, forWork, ConnectOp, pgx.TxOptions{}, touch)
		if err == nil && (refusedConnection(t.err) || time.Since(t.at) > time.Duration(d.health.relapse.Load())) {
			d.health.forget(forWork, t)
		}
	}

	// Images are loaded when something changes, which may be long from now. Transact notes how this
	// went.
	if d.health.of(ForImages).err != nil {
		_ = d.Transact(ctx, ForImages, ConnectOp, SnapshotTx, func(context.Context, pgx.Tx) error { return nil })
	}
	return ConnectOp.Wrap(d.health.any())
}

// DescribeTrouble says in a line what keeps d from using Postgres, without asking it; empty: nothing.
func (d *DB) DescribeTrouble() string { return d.health.describe() }

// SetRelapse sets how long work counts as troubled after a failure on a connection that works.
func (d *DB) SetRelapse(period time.Duration) { d.health.relapse.Store(int64(period)) }

// touch writes a row as it is, and waits for nobody who has it locked.
func touch(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `UPDATE schema_applied SET applied_at = applied_at
		WHERE version = (SELECT version FROM schema_applied ORDER BY version DESC LIMIT 1 FOR UPDATE SKIP LOCKED)`)
	return err
}
