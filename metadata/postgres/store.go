package postgres

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	defaultMaxConns = 4

	beginTimeout     = time.Second     // of BEGIN, which waits for nobody
	leaseTimeout     = 4 * time.Second // of a heartbeat or a renewal, with a new connection if need be
	leaseAnswer      = 2 * time.Second // of one of their statements, below the controller's lease
	takeoverTimeout  = 4 * time.Second // of becoming the controller: several round trips
	operationTimeout = 6 * time.Second // of any other method: until when it waits for a connection and tries again
	answerTimeout    = 6 * time.Second // of one of its statements, or one batch of them; see patience
	longestTimeout   = 30 * time.Second
)

// Store is the cluster's state in Postgres. All methods are safe for concurrent use. Client-visible
// failures are *kerr.Error wrapped.
type Store struct {
	cfg    Config
	dialer *connector // of all connections
	work   *pgxpool.Pool
	leases *pgxpool.Pool // one connection, for heartbeats and renewals alone
	// one connection, for Load and Version alone: news never waits behind work that waits for locks
	images *pgxpool.Pool
	health health
	// patient has a place for each connection of work that may do what no client waits for, which
	// is at most half of them: uploads of many small segments keep Postgres busy, and commits must
	// not wait behind them.
	patient chan struct{}
	// transactions remembers what was written for them.
	transactions *transactionMemory
	// unanswered is true if a COMMIT was given up, which may still wait for a standby.
	unanswered atomic.Bool
}

// Config of a Store.
type Config struct {
	URL      string // varve.metadata.url, postgres://...
	MaxConns int32  // at most, default 4, at least 2; two more are opened, for LISTEN and for images
	Logger   *slog.Logger
	// StandbyLag is how far behind a standby of Postgres may be that takes over. What was written
	// for transactions is remembered for that long. 0: a minute.
	StandbyLag time.Duration
	// Undelete returns for how long a deleted topic can be restored, and what retention has removed
	// can be brought back. nil: all is gone at once.
	Undelete func() time.Duration
	// Application names the sessions in pg_stat_activity, unless the URL sets application_name;
	// default varve.
	Application string
	// Unclean returns unclean.leader.election.enable of a topic, given this broker's defaults.
	// topicOverrides has only that setting, if the topic sets it. nil: what the topic or the
	// cluster's dynamic default says, else false.
	Unclean func(topicOverrides map[string]string) bool
	// MinISR returns min.insync.replicas of a topic in the same way. nil: what the topic says, else
	// 1.
	MinISR func(topicOverrides map[string]string) int
}

// Open connects. It does not migrate (see Migrate), and refuses a schema that is older than this
// program needs. When Postgres cannot be reached it fails at once, with an UnavailableError.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.MaxConns == 0 {
		cfg.MaxConns = defaultMaxConns
	}
	if cfg.MinISR == nil {
		cfg.MinISR = minISROverride
	}
	if cfg.Undelete == nil {
		cfg.Undelete = func() time.Duration { return 0 }
	}
	if cfg.Application == "" {
		cfg.Application = applicationName
	}

	dialer, err := newConnector(cfg.URL, cfg.Application, brokerSettings)
	if err != nil {
		return nil, err
	}

	// One of MaxConns is for leases. Those for images and for LISTEN come on top.
	working := max(cfg.MaxConns-1, 1)
	s := &Store{cfg: cfg, dialer: dialer, transactions: newTransactionMemory(cfg.StandbyLag),
		patient: make(chan struct{}, max(working/2, 1))}
	s.health.relapse.Store(int64(relapse))
	if s.work, err = newPool(ctx, dialer, working); err != nil {
		return nil, err
	}
	if s.leases, err = newPool(ctx, dialer, 1, lasting); err != nil {
		s.work.Close()
		return nil, err
	}
	if s.images, err = newPool(ctx, dialer, 1); err != nil {
		s.work.Close()
		s.leases.Close()
		return nil, err
	}

	if err := s.check(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// check refuses a database that cannot serve brokers.
func (s *Store) check(ctx context.Context) error {
	// It takes two connections at the same time to notice a pooler.
	a, err := s.work.Acquire(ctx)
	if err != nil {
		return connectOp.wrap(err)
	}
	defer a.Release()

	b, err := s.images.Acquire(ctx)
	if err != nil {
		return connectOp.wrap(err)
	}
	defer b.Release()

	if err := checkSessions(ctx, a.Conn(), b.Conn()); err != nil {
		return err
	}
	return checkSchema(ctx, a.Conn())
}

func newPool(ctx context.Context, dialer *connector, conns int32, options ...func(*pgxpool.Config)) (*pgxpool.Pool,
	error) {
	pc := dialer.pool.Copy()
	pc.MaxConns = conns
	pc.BeforeClose = giveUp
	pc.ConnConfig.Tracer = answerTimer(dialer.answer)

	pc.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		registerUUID(conn.TypeMap())
		return nil
	}

	// Asking an idle connection whether it works is a round trip and a transaction of its own:
	// begin finds out anyway.
	pc.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }

	for _, set := range options {
		set(pc)
	}
	return pgxpool.NewWithConfig(ctx, pc)
}

// lasting has a pool keep a connection that works, whatever the URL says: while it is replaced,
// others may take the last one that Postgres has room for. One that does not answer is given up
// sooner than elsewhere.
func lasting(pc *pgxpool.Config) {
	pc.MaxConnLifetime = 0
	pc.MaxConnIdleTime = math.MaxInt64
	pc.ConnConfig.Tracer = answerTimer(leaseAnswer)
}

// giveUp ends a connection that has not answered in time. pgx would try for 15 s to part with it in
// good order, and the pool would have no room for another one until then; but its other end may be
// gone without a word.
func giveUp(c *pgx.Conn) {
	if c.IsClosed() {
		_ = c.PgConn().Conn().Close()
	}
}

// Close closes all connections and waits for the calls that use them.
func (s *Store) Close() {
	s.work.Close()
	s.leases.Close()
	s.images.Close()
}

// SQLSTATEs that this package tells apart.
const (
	serializationFailure = "40001"
	deadlockDetected     = "40P01"
	lockNotAvailable     = "55P03"
	exclusionViolation   = "23P01"
	foreignKeyViolation  = "23503"
	uniqueViolation      = "23505"
	lackOfRights         = "42501"
	readOnlyTransaction  = "25006" // a standby, not the primary
	limitExceeded        = "54000" // too long, or the queue of notifications is full
	unsettledHistory     = "57V13" // raised by settled_history(), see migration 13
)

func sqlState(err error) string {
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		return pg.Code
	}
	return ""
}

// retriable reports whether Postgres rolled the transaction back for its own reasons: trying again
// is safe and useful.
func retriable(err error) bool {
	switch sqlState(err) {
	case serializationFailure, deadlockDetected, lockNotAvailable:
		return true
	}
	return false
}
