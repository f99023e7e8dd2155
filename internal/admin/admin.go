// Package admin validates, authorizes and audits the operations that need Postgres or the bucket.
// The command line, the console and the HTTP API all call it.
//
// It writes to no stream and knows no flags of its operations. Errors and events name a field of
// the request in backquotes, as in `dry_run`, and a front end may put its own word there.
package admin

import (
	"log/slog"

	"varve/internal/bucket/objstore"
	"varve/internal/config"
	"varve/internal/store/postgres"
)

// A Service has the admin operations of one cluster. Its methods are safe for concurrent use. Those
// that take a Caller return a *PermissionError, perhaps wrapped, if an ACL refuses that caller.
type Service struct {
	Config *config.Broker
	Store  *postgres.Store // only GroupOffsets works without one
	Bucket objstore.Bucket // the broker's handle; nil: operations open that of Config
	Log    *slog.Logger
	Ask    askBroker // nil: connect to the brokers as the broker of Config would
}
