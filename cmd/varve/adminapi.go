package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"varve/console"
	"varve/internal/config"
	"varve/metadata/postgres"
)

// A task is the work of a command that needs Postgres or the bucket. The command does it itself if
// it knows where those are. Otherwise it sends the task's JSON to a broker, which does the same.
type task interface {
	// path returns the name of the call, below console.APIRoot.
	path() string
	// do checks the task's fields and the rights, and returns what JSON says of the outcome.
	do(ctx context.Context, at site) (any, error)
}

// A site is what a task is done with, and for whom.
type site struct {
	cfg    *config.Broker
	store  *postgres.Store
	log    *slog.Logger
	out    io.Writer // gets the text for people
	rights taskRights
	remote bool      // out leads to a caller of the API
	ask    askBroker // nil: no broker does the task
}

// adminCalls returns the calls of this broker's API.
func (b *broker) adminCalls() map[string]console.Call {
	calls := map[string]console.Call{}
	add := func(long bool, blank func() task) {
		answer := func(ctx context.Context, caller *console.Caller, body []byte, out io.Writer) (any, error) {
			t := blank()

			// A mistyped dry_run must not make a topic.
			decoder := json.NewDecoder(bytes.NewReader(body))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(t); err != nil {
				return nil, fmt.Errorf("the body is not as docs/admin-api.md says: %w", err)
			}
			return b.adminStore.use(ctx, func(ctx context.Context, store *postgres.Store) (any, error) {
				return t.do(ctx, site{cfg: b.cfg, store: store, log: b.log, out: out, rights: caller, remote: true,
					ask: b.slowPeers.Ask})
			})
		}
		calls[blank().path()] = console.Call{Long: long, Answer: answer}
	}

	add(false, func() task { return &deletedTask{Price: standardPrice} })
	add(false, func() task { return &restoreTask{} })
	add(false, func() task { return &explainTask{} })
	add(false, func() task { return &offsetsTask{} })
	add(true, func() task { return &recordsTask{} })
	add(true, func() task { return &forkTask{} })
	return calls
}

// serveAPI hands a request to the API, once the broker has made it.
func (d *door) serveAPI(w http.ResponseWriter, r *http.Request) {
	api := d.api.Load()
	if api == nil {
		http.Error(w, "the broker is starting: try again in a moment", http.StatusServiceUnavailable)
		return
	}
	(*api).ServeHTTP(w, r)
}
