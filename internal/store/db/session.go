package db

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// A Setting is one parameter of a session.
type Setting struct {
	Name, Value string
	Always      bool // whatever the URL says
}

// BrokerSettings keep a paused or slow broker from holding a row lock, in ms, and undo what
// servers, databases and roles may have for other applications.
var BrokerSettings = []Setting{
	{"lock_timeout", "2000", false},
	{"statement_timeout", "5000", false},
	{"idle_in_transaction_session_timeout", "5000", false},
	{"tcp_user_timeout", "5000", false},
	{"idle_session_timeout", "0", true}, // the connections of LISTEN and of spare work are idle for long
	{"transaction_timeout", "0", true},  // the others are enough
	{"jit", "off", false},               // which takes longer than any of our statements, and is chosen by estimates
	{"default_transaction_isolation", "read committed", true},
}

// A session is what is set in each connection once it is made. Poolers refuse most parameters while
// it is being made.
type session struct {
	given []Setting // by the URL: an unknown one is an error
	own   []Setting // ours: a server that does not know one does without
}

// newSession takes parameters out of sent, which has those that go to the server while the
// connection is made. It leaves the ones that have to go then, or that every pooler takes.
func newSession(sent map[string]string, own []Setting) session {
	var s session
	for name, value := range sent {
		switch name {
		case "application_name", "options", "replication":
			continue
		case "keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "gssencmode",
			"fallback_application_name":
			// of libpq, not of the server
		default:
			s.given = append(s.given, Setting{Name: name, Value: value})
		}
		delete(sent, name)
	}

	// What the URL sets counts, except where brokers cannot work with another value.
	for _, o := range own {
		given := slices.ContainsFunc(s.given, func(g Setting) bool { return strings.EqualFold(g.Name, o.Name) })
		if o.Always || !given {
			s.own = append(s.own, o)
		}
	}
	return s
}

// begin returns what sets the parameters of a new connection, in one round trip that may take as
// long as timeout.
func (s session) begin(timeout time.Duration) pgconn.AfterConnectFunc {
	var calls []string
	var args [][]byte
	for _, g := range s.given {
		args = append(args, []byte(g.Name), []byte(g.Value))
		calls = append(calls, fmt.Sprintf("set_config($%d, $%d, false)", len(args)-1, len(args)))
	}

	for _, o := range s.own {
		args = append(args, []byte(o.Name), []byte(o.Value))
		calls = append(calls, fmt.Sprintf("CASE WHEN current_setting($%[1]d, true) IS NOT NULL THEN "+
			"set_config($%[1]d, $%[2]d, false) END", len(args)-1, len(args)))
	}
	// What Postgres has confirmed, brokers act on: a crash must not undo it.
	calls = append(calls, "CASE current_setting('synchronous_commit') WHEN 'off' THEN "+
		"set_config('synchronous_commit', 'on', false) END")

	sql := "SELECT " + strings.Join(calls, ", ")
	return func(ctx context.Context, conn *pgconn.PgConn) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return conn.ExecParams(ctx, sql, args, nil, nil, nil).Read().Err
	}
}
