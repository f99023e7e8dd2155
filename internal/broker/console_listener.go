package broker

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"varve/server"
)

// A consoleListenerPipe is a listener without a socket, by which the console's clients reach their own broker.
// The server sees each come from the person's address, which ACLs, quotas and the audit log go by.
type consoleListenerPipe struct {
	to       *Listener // the listener whose name and logins it has
	arrivals chan net.Conn
	closed   context.Context
	close    context.CancelFunc
}

func newConsoleListenerPipe(to *Listener) *consoleListenerPipe {
	s := &consoleListenerPipe{to: to, arrivals: make(chan net.Conn)}
	s.closed, s.close = context.WithCancel(context.Background())
	return s
}

// serve has a server answer the console's clients until ctx ends. Their bytes never leave this
// process, so they are not encrypted.
func (s *consoleListenerPipe) serve(ctx context.Context, by *server.Server) error {
	as := s.to.as
	as.TLS = nil
	as.Owners = nil
	return by.Serve(ctx, s, as)
}

// dial returns a connection to the server, which sees it come from an address.
func (s *consoleListenerPipe) dial(ctx context.Context, from netip.Addr) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case s.arrivals <- connFrom{far, net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}:
		return near, nil
	case <-s.closed.Done():
		return nil, errors.New("this broker is stopping")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (s *consoleListenerPipe) Accept() (net.Conn, error) {
	select {
	case c := <-s.arrivals:
		return c, nil
	case <-s.closed.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (s *consoleListenerPipe) Close() error {
	s.close()
	return nil
}

// Addr implements net.Listener.
func (s *consoleListenerPipe) Addr() net.Addr { return s.to.Socket.Addr() }

// A connFrom is a connection that comes from a given address.
type connFrom struct {
	net.Conn
	from net.Addr
}

// RemoteAddr implements net.Conn.
func (c connFrom) RemoteAddr() net.Addr { return c.from }
