package db

import (
	"context"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

// Listen calls changed with every version that is announced, one call at a time, and first with the
// version in force when it began to listen. It blocks until ctx ends or the connection does, and
// the caller listens again. Announcements may be missed or merged: a poll of Version stays
// necessary.
//
// The end of a connection that worked is no error. Administrators, firewalls and poolers end those
// that are idle for long; if it is an outage, the next connection fails.
func (d *DB) Listen(ctx context.Context, changed func(version int64)) error {
	began := false
	err := d.listen(ctx, func(version int64) {
		began = true
		changed(version)
	})
	if ctx.Err() != nil || began && isConnectionLost(err) {
		return nil
	}
	d.health.note(forListen, err)
	return BrokerOp("listen for metadata changes").Wrap(err)
}

func (d *DB) listen(ctx context.Context, changed func(version int64)) error {
	conn, err := d.dialer.Connect(ctx)
	if err != nil {
		return err
	}

	// The server may be gone without a word. To part with it must not take long then.
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(closing)
	}()

	v, err := startListening(ctx, conn)
	if err != nil {
		return err
	}
	d.health.note(forListen, nil)

	for {
		changed(v)
		n, err := conn.WaitForNotification(ctx)
		if err != nil {
			return err
		}
		if v, err = strconv.ParseInt(n.Payload, 10, 64); err != nil {
			return err
		}
	}
}

// startListening returns the version in force once conn listens.
func startListening(ctx context.Context, conn *pgx.Conn) (v int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, LeaseTimeout)
	defer cancel()

	// LISTEN comes first, so that no change between it and the version is missed.
	if _, err := conn.Exec(ctx, "LISTEN "+NotifyChannel); err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, `SELECT v FROM meta_version`).Scan(&v)
	return v, err
}
