// Package admin validates, authorizes and audits the operations that need Postgres or the bucket.
// The command line, the console and the HTTP API all call it.
package admin

import (
	"context"
	"io"
	"log/slog"

	"varve/internal/config"
	"varve/metadata/postgres"
)

// A Task is the work of a command that needs Postgres or the bucket. The command does it itself if
// it knows where those are. Otherwise it sends the task's JSON to a broker, which does the same.
type Task interface {
	// Path returns the name of the call, below console.APIRoot.
	Path() string
	// Do checks the task's fields and the rights, and returns what JSON says of the outcome.
	Do(ctx context.Context, at Environment) (any, error)
}

// An Environment is what a task is done with, and for whom.
type Environment struct {
	Cfg    *config.Broker
	Store  *postgres.Store
	Log    *slog.Logger
	Out    io.Writer // gets the text for people
	Caller Caller
	Remote bool      // Out leads to a caller of the API
	Ask    askBroker // nil: no broker does the task
}
