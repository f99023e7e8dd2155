package httpapi

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// A pipeListener accepts the connections that a test puts into it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, open := <-l; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// dial returns the client's end of a new connection.
func (l pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	l <- server
	return client
}

// TestHTTPConnectionsEnd: whoever connects to the HTTP port and stays cannot use up the files of
// the process. There is a limit, and idle connections make room after a minute.
func TestHTTPConnectionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewServer(prometheus.NewRegistry(), &Guard{}, slog.New(slog.DiscardHandler))
		h.limit = 2
		l := make(pipeListener)
		done := make(chan error, 1)
		go func() { done <- h.Serve(l) }()

		ask := func(c net.Conn) {
			t.Helper()
			if _, err := io.WriteString(c, "GET /livez HTTP/1.1\r\nHost: broker\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			answer, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil || answer.StatusCode != http.StatusOK {
				t.Fatalf("%v, %v", answer, err)
			}
		}
		awaitEnd := func(c net.Conn) time.Duration {
			t.Helper()
			began := time.Now()
			_ = c.SetReadDeadline(began.Add(time.Hour))
			if _, err := c.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("the connection has not ended: %v", err)
			}
			return time.Since(began)
		}

		first := l.dial()
		second := l.dial()
		ask(first)
		ask(second)
		if after := awaitEnd(l.dial()); after > 0 {
			t.Errorf("one connection too many ended after %s", after)
		}
		if after := awaitEnd(first); after > time.Minute {
			t.Errorf("an idle connection ended after %s", after)
		}
		awaitEnd(second)

		// The server closes a connection before it gives up the connection's place.
		synctest.Wait()
		ask(l.dial())

		if err := h.Close(); err != nil {
			t.Error(err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
