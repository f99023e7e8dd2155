package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"varve/security"
)

const (
	maxHeaderBytes = 64 << 10        // has room for a large token
	shutdownGrace  = 2 * time.Second // for requests in flight
)

// ServePort serves handler on a port of its own until ctx ends, with the limits of the HTTP port. certificates may be
// nil. It closes l, and returns when all requests have ended.
func ServePort(ctx context.Context, l net.Listener, certificates *security.TLS, handler http.Handler,
	log *slog.Logger) error {
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	var connections sync.WaitGroup
	defer connections.Wait()
	defer abort()

	h := newServer(handler, &Guard{TLS: certificates}, log)
	h.Server.MaxHeaderBytes = maxHeaderBytes
	h.Server.BaseContext = func(net.Listener) context.Context { return requests }
	h.Server.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			connections.Add(1)
		case http.StateClosed, http.StateHijacked:
			connections.Done()
		}
	}

	served := make(chan error, 1)
	go func() { served <- h.Serve(l) }()
	select {
	case err := <-served:
		return errors.Join(err, h.Close())
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(requests, shutdownGrace)
	defer cancel()
	_ = h.Server.Shutdown(grace) // Close ends the rest
	return errors.Join(<-served, h.Close())
}
