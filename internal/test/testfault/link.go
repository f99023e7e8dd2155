package testfault

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"varve/internal/store/postgres"
)

// URL returns the address of a database as the process sees it. Each COMMIT is a write: Varve
// changes nothing outside of transactions. Only the operation of Run may use the address.
func (p *Process) URL(t *testing.T, database string) string {
	t.Helper()
	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	// The port stays taken until the test ends, so that a process that tries again reaches nobody
	// else.
	var accepting sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		accepting.Wait()
		p.links.end()
	})
	server := u.Host
	accepting.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			p.links.add(client, func() { p.serve(client, server) })
		}
	})

	u.Host = listener.Addr().String()
	return u.String()
}

// RunWithStore is Run for an operation that gets a Store with the database, as a broker has one.
func (p *Process) RunWithStore(t *testing.T, database string,
	operation func(context.Context, *postgres.Store) error, meanwhile func()) error {
	t.Helper()
	url := p.URL(t, database)
	return p.Run(t, func(ctx context.Context) error {
		store, err := openStore(ctx, url)
		if err != nil {
			return err
		}
		defer store.Close()
		return operation(ctx, store)
	}, meanwhile)
}

// links are the connections of a process to Postgres.
type links struct {
	serving sync.WaitGroup
	mu      struct {
		sync.Mutex
		clients []net.Conn
		broken  bool // no connection is made any more
	}
}

// add serves a new connection, or closes it if the links were cut.
func (l *links) add(client net.Conn, serve func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.broken {
		_ = client.Close()
		return
	}
	l.mu.clients = append(l.mu.clients, client)
	l.serving.Go(serve)
}

// cut closes all connections, and refuses new ones.
func (l *links) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.broken = true
	for _, client := range l.mu.clients {
		_ = client.Close()
	}
}

// end cuts the links, and waits until Postgres has ended their sessions.
func (l *links) end() {
	l.cut()
	l.serving.Wait()
}

// serve connects a client with the Postgres at address, until Postgres has ended the session.
func (p *Process) serve(client net.Conn, address string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()

	// Postgres does all that it has received, and ends the session when nothing more can come.
	answers := &answers{client: client}
	var sending sync.WaitGroup
	sending.Go(func() {
		p.passRequests(client, server, answers)
		_ = server.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(answers, server)
	_ = client.Close()
	sending.Wait()
}

// answers passes on what Postgres says until it is muted. It never fails, so that Postgres is heard
// to its end.
type answers struct {
	client net.Conn
	muted  atomic.Bool
}

func (a *answers) Write(data []byte) (int, error) {
	if !a.muted.Load() {
		_, _ = a.client.Write(data)
	}
	return len(data), nil
}

// passRequests passes on the messages of a client, until it ends or a commit gets no answer.
func (p *Process) passRequests(client, server net.Conn, answers *answers) {
	in := bufio.NewReader(client)
	out := bufio.NewWriter(server)
	defer func() { _ = out.Flush() }()

	// The first message has no byte for its type.
	for typeBytes := 0; ; typeBytes = 1 {
		message, err := readMessage(in, typeBytes)
		if err != nil {
			return
		}

		fate := fate{done: true, answered: true}
		switch sql := simpleQuery(message); {
		case strings.HasSuffix(sql, "commit"):
			fate = p.write(true)
		case strings.HasPrefix(sql, "begin"):
			p.stall()
		}

		answers.muted.Store(!fate.answered)
		if fate.done {
			_, _ = out.Write(message) // Flush returns the error, too
		}
		if !fate.answered || in.Buffered() == 0 && out.Flush() != nil {
			return
		}
	}
}

// lengthBytes is the size of the length of a message, which counts itself.
const lengthBytes = 4

// readMessage reads one message of Postgres' protocol.
func readMessage(in *bufio.Reader, typeBytes int) ([]byte, error) {
	head, err := in.Peek(typeBytes + lengthBytes)
	if err != nil {
		return nil, err
	}
	message := make([]byte, typeBytes+int(binary.BigEndian.Uint32(head[typeBytes:])))
	_, err = io.ReadFull(in, message)
	return message, err
}

// simpleQuery returns the statements of a Query message in lower case, and nothing for other
// messages. Transactions begin and end in such messages.
func simpleQuery(message []byte) string {
	if message[0] != 'Q' {
		return ""
	}
	return string(bytes.ToLower(bytes.Trim(message[1+lengthBytes:], "\x00;\n ")))
}
