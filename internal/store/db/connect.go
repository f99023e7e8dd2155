package db

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// connectTimeout is how long a connection may take to be made if the URL does not say it.
const connectTimeout = 2 * time.Second

// ApplicationName is what sessions are called in pg_stat_activity if nobody gives them a name.
const ApplicationName = "varve"

// A Connector makes connections to the database of one URL, all in the same way: those of pools, of
// LISTEN and of migrations.
type Connector struct {
	url     string
	Pool    *pgxpool.Config // never changed after NewConnector: take copies
	secret  secret
	timeout time.Duration // how long a statement may take

	refusals refusals
}

// NewConnector reads url, and takes from it what pgx does not know. settings are those of each
// session; application is its name, if the URL has none.
func NewConnector(url, application string, settings []Setting) (*Connector, error) {
	pc, err := parseURL(url)
	if err != nil {
		return nil, fmt.Errorf("varve.metadata.url: %w", err)
	}

	cc := pc.ConnConfig
	switch cc.DefaultQueryExecMode {
	case pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol:
		return nil, fmt.Errorf("varve.metadata.url: default_query_exec_mode=%s cannot carry all that Varve sends: "+
			"leave it out", cc.DefaultQueryExecMode)
	}

	if cc.RuntimeParams["application_name"] == "" {
		cc.RuntimeParams["application_name"] = application
	}

	// Postgres refuses a parameter that it does not know, so takeSecret removes Varve's.
	secret, err := takeSecret(&cc.Config)
	if err != nil {
		return nil, err
	}
	c := &Connector{url: url, Pool: pc, secret: secret,
		timeout: responseTimeoutFor(cc.RuntimeParams["statement_timeout"])}

	if cc.ConnectTimeout <= 0 { // connect_timeout is not in the URL
		cc.ConnectTimeout = connectTimeout
	}
	cc.DialFunc = (&net.Dialer{Timeout: cc.ConnectTimeout}).DialContext // for the requests to cancel, too

	toPrimary(&cc.Config)
	cc.AfterConnect = newSession(cc.RuntimeParams, settings).begin(cc.ConnectTimeout)
	pc.BeforeConnect = c.Prepare
	return c, nil
}

// CheckURL returns an error if brokers cannot use varve.metadata.url as it is written. It opens no
// connection.
func CheckURL(url string) error {
	_, err := NewConnector(url, ApplicationName, BrokerSettings)
	return err
}

// Prepare puts addresses, password and certificates into cc as they are now: they may be replaced
// while a broker runs.
func (c *Connector) Prepare(ctx context.Context, cc *pgx.ConnConfig) error {
	now, err := parseURL(c.url)
	if err != nil {
		return fmt.Errorf("%w: %w", errSecret, err)
	}

	// pgx keeps the client's certificate in a private field, so the new settings are taken whole.
	first := cc.Config
	cc.Config = now.ConnConfig.Config

	// The login stays, and so does all that NewConnector has set.
	cc.Database = first.Database
	cc.User = first.User
	cc.RuntimeParams = first.RuntimeParams
	cc.ConnectTimeout = first.ConnectTimeout
	cc.DialFunc = first.DialFunc
	cc.ValidateConnect = first.ValidateConnect
	cc.OnPgError = first.OnPgError
	cc.AfterConnect = first.AfterConnect

	// Each connection has a canceller, which knows whether a COMMIT is under way on it.
	spareCommits(cc)
	return c.secret.setPassword(ctx, cc)
}

// Connect makes a connection outside of any pool.
func (c *Connector) Connect(ctx context.Context) (*pgx.Conn, error) {
	conn, err := logIn(c.secret, func() (*pgx.Conn, error) {
		cc := c.Pool.ConnConfig.Copy()
		if err := c.Prepare(ctx, cc); err != nil {
			return nil, err
		}
		return pgx.ConnectConfig(ctx, cc)
	})
	c.refusals.note(err, time.Now())
	return conn, err
}

// parseURL is pgxpool's ParseConfig with errors that tell nothing of the URL: what cannot be parsed
// may be a password in any part of it.
func parseURL(url string) (*pgxpool.Config, error) {
	if strandedPassword(url) {
		return nil, errURL
	}
	pc, err := pgxpool.ParseConfig(url)
	var bad *pgconn.ParseConfigError
	if !errors.As(err, &bad) {
		return pc, err
	}

	// The text is: cannot parse `URL`: reason.
	text := bad.Error()
	reason := text[strings.LastIndex(text, "`: ")+1:]
	if strings.Contains(reason, "failed to parse as") || strings.Contains(reason, "invalid port") {
		return nil, errURL
	}
	return nil, errors.New(strings.TrimPrefix(reason, ": "))
}

// CheckURLSyntax returns an error if url is none for Postgres. The files that it names need not be on this machine.
func CheckURLSyntax(url string) error {
	if _, err := parseURL(url); errors.Is(err, errURL) {
		return err
	}
	return nil
}

var errURL = errors.New("this is not a URL such as postgres://user:password@host:5432/database; in the password, " +
	"write / as %2F, @ as %40, : as %3A, ? as %3F, # as %23 and % as %25")

// strandedPassword reports whether a URL has an @ among host and database: one that belongs to the
// password and is not encoded. What is around it would be taken for a host or a database, and be in
// every error.
func strandedPassword(url string) bool {
	_, rest, isURL := strings.Cut(url, "://")
	if !isURL {
		return false
	}

	// What comes before the first @ is the user, perhaps with a password. Hosts and
	// database come after it.
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		rest = rest[i+1:]
	}
	place, _, _ := strings.Cut(rest, "?")
	return strings.Contains(place, "@")
}

// toPrimary has connections lead to a server that takes writes, unless the URL says otherwise
// (target_session_attrs), and ends them when the server no longer does. After a switchover, the old
// primary still accepts connections, and may be the first that the URL or DNS names.
func toPrimary(c *pgconn.Config) {
	if c.ValidateConnect == nil {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}

	keep := c.OnPgError
	c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		return err.Code != readOnlyTransaction && keep(conn, err)
	}
}
