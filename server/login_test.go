package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/audit"
	"varve/metadata"
	"varve/security"
)

// witness allows everything, and remembers who has asked.
type witness struct {
	mu   sync.Mutex
	seen []Principal
}

func (w *witness) Allows(who Principal, _ string, _ kmsg.ACLOperation, _ Resource) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = append(w.seen, who)
	return true
}

func (w *witness) last() Principal {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Principal{""}, w.seen...)[len(w.seen)]
}

// newUsers returns a listener's SASL that knows alice by SCRAM, and bob by the configuration.
func newUsers(t *testing.T) *security.SASL {
	t.Helper()
	access := &metadata.Access{Users: map[string]map[metadata.SCRAMMechanism]metadata.SCRAMCredential{"alice": {}}}
	for _, mechanism := range []metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
		c, err := security.NewCredential(mechanism, "wonder land", security.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		access.Users["alice"][mechanism] = c
	}
	all := []string{security.Plain, security.ScramSHA256, security.ScramSHA512}
	return &security.SASL{Enabled: all, Access: func() *metadata.Access { return access },
		Passwords: map[string]string{"bob": "builder"}}
}

// newTLS returns the certificates of an authority's broker, which is at 127.0.0.1, and has change
// alter its settings.
func newTLS(t *testing.T, a *security.Authority, name string, change func(*security.TLSConfig)) *security.TLS {
	t.Helper()
	own, err := a.PEM()
	if err != nil {
		t.Fatal(err)
	}
	signed, err := a.Issue(name, []string{"127.0.0.1"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	cfg := security.TLSConfig{KeystoreCertificateChain: string(signed.Certificate), KeystoreKey: string(signed.Key),
		TruststoreCertificates: string(own.Certificate)}
	if change != nil {
		change(&cfg)
	}
	s, err := security.NewTLS(cfg, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newAuthority(t *testing.T) *security.Authority {
	t.Helper()
	a, err := security.NewAuthority("tests", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// serveOn has a server serve one listener until the test ends.
func serveOn(t *testing.T, s *Server, as Listener) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, l, as) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// describe asks for the cluster, as a client with some options, and returns why it could not.
func describe(t *testing.T, addr string, options ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr), kgo.RetryTimeout(time.Second))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	_, err = req.RequestWith(ctx, client)
	return err
}

// TestClientsLogIn: by each mechanism, encrypted or not. Who has not the right password hears the
// same, whether there is such a user or not.
func TestClientsLogIn(t *testing.T) {
	authority := newAuthority(t)
	for _, encrypted := range []bool{false, true} {
		seen := &witness{}
		s, _ := startServer(t, Config{Authorizer: seen})
		listener := Listener{Name: "CLIENTS", Security: "SASL_PLAINTEXT", SASL: newUsers(t)}
		var options []kgo.Opt
		if encrypted {
			listener.TLS = newTLS(t, authority, "broker", nil)
			options = append(options, kgo.DialTLSConfig(newTLS(t, authority, "client", nil).Client("127.0.0.1")))
		}
		addr := serveOn(t, s, listener)

		for _, c := range []struct {
			name string
			as   sasl.Mechanism
			want Principal // empty: is refused
		}{
			{"SCRAM-SHA-512", scram.Auth{User: "alice", Pass: "wonder land"}.AsSha512Mechanism(), "User:alice"},
			{"SCRAM-SHA-256", scram.Auth{User: "alice", Pass: "wonder land"}.AsSha256Mechanism(), "User:alice"},
			{"PLAIN of a SCRAM user", plain.Auth{User: "alice", Pass: "wonder land"}.AsMechanism(), "User:alice"},
			{"PLAIN of the configuration", plain.Auth{User: "bob", Pass: "builder"}.AsMechanism(), "User:bob"},
			{"a wrong password", scram.Auth{User: "alice", Pass: "wonderland"}.AsSha512Mechanism(), ""},
			{"no such user", scram.Auth{User: "eve", Pass: "wonder land"}.AsSha512Mechanism(), ""},
			{"a wrong password in PLAIN", plain.Auth{User: "bob", Pass: "build"}.AsMechanism(), ""},
			{"somebody else's name in PLAIN", plain.Auth{Zid: "alice", User: "bob", Pass: "builder"}.AsMechanism(), ""},
		} {
			t.Run(c.name, func(t *testing.T) {
				err := describe(t, addr, append(options, kgo.SASL(c.as))...)
				switch {
				case c.want == "" && !errors.Is(err, kerr.SaslAuthenticationFailed):
					t.Errorf("%v; want a refusal", err)
				case c.want != "" && (err != nil || seen.last() != c.want):
					t.Errorf("%v; the requests were of %s", err, seen.last())
				}
			})
		}
	}
}

// TestCertificatesLogIn: on a listener without SASL the owner of a certificate is who the client
// is.
func TestCertificatesLogIn(t *testing.T) {
	seen := &witness{}
	notes := &notebook{}
	s, _ := startServer(t, Config{Authorizer: seen, Auditor: notes})
	authority := newAuthority(t)
	owners, err := security.NewPrincipalMapper(`RULE:^CN=(.*?)(,.*)?$/$1/L`)
	if err != nil {
		t.Fatal(err)
	}
	required := func(c *security.TLSConfig) { c.ClientAuth = "required" }
	addr := serveOn(t, s, Listener{Name: "SSL", Security: "SSL", Owners: owners,
		TLS: newTLS(t, authority, "broker", required)})

	if err := describe(t, addr, kgo.DialTLSConfig(newTLS(t, authority, "Alice",
		nil).Client("127.0.0.1"))); err != nil ||
		seen.last() != "User:alice" {
		t.Errorf("%v; the request was of %s", err, seen.last())
	}
	nobody := newTLS(t, authority, "", func(c *security.TLSConfig) {
		c.KeystoreCertificateChain = ""
		c.KeystoreKey = ""
	})
	if err := describe(t, addr, kgo.DialTLSConfig(nobody.Client("127.0.0.1"))); err == nil {
		t.Error("a client without a certificate was let in")
	}
	eventually(t, "the refusal in the audit log", func() bool {
		return slices.ContainsFunc(notes.take(), func(e audit.Event) bool {
			return e.Decision == audit.Denied && strings.Contains(e.Detail, "certificate")
		})
	})
}

// TestRefusedLoginsAreAudited: the audit log tells who was not let in, by which mechanism, and why.
// A name that nobody has is not in it: somebody may have typed the password there.
func TestRefusedLoginsAreAudited(t *testing.T) {
	notes := &notebook{}
	s, _ := startServer(t, Config{Auditor: notes})
	addr := serveOn(t, s, Listener{Name: "CLIENTS", Security: "SASL_PLAINTEXT", SASL: newUsers(t)})

	for _, c := range []struct {
		mechanism string
		messages  []string
		want      audit.Event
	}{
		{security.Plain, []string{"\x00alice\x00guessed"}, audit.Event{Mechanism: security.Plain,
			ResourceType: "USER", Resource: "alice", ErrorCode: "SASL_AUTHENTICATION_FAILED"}},
		{security.ScramSHA512, []string{"n,,n=alice,r=once", "c=biws,r=once,p=guessed"},
			audit.Event{Mechanism: security.ScramSHA512, ResourceType: "USER", Resource: "alice",
				ErrorCode: "SASL_AUTHENTICATION_FAILED"}},
		{security.Plain, []string{"\x00wonder land\x00alice"}, audit.Event{Mechanism: security.Plain,
			ErrorCode: "SASL_AUTHENTICATION_FAILED"}},
		{"GSSAPI", nil, audit.Event{ErrorCode: "UNSUPPORTED_SASL_MECHANISM"}},
	} {
		p := dial(t, addr)
		choice := kmsg.NewPtrSASLHandshakeRequest()
		choice.Mechanism = c.mechanism
		ask[*kmsg.SASLHandshakeResponse](p, choice, 1)
		for _, message := range c.messages {
			login := kmsg.NewPtrSASLAuthenticateRequest()
			login.SASLAuthBytes = []byte(message)
			ask[*kmsg.SASLAuthenticateResponse](p, login, 2)
		}

		events := notes.take()
		if len(events) != 1 || events[0].Detail == "" || events[0].ClientHost != "127.0.0.1" ||
			strings.Contains(events[0].Detail, "wonder") || strings.Contains(events[0].Detail, "guessed") {
			t.Fatalf("%s: the log has %+v", c.mechanism, events)
		}
		e := events[0]
		got := audit.Event{Mechanism: e.Mechanism, ResourceType: e.ResourceType, Resource: e.Resource,
			ErrorCode: e.ErrorCode}
		if got != c.want {
			t.Errorf("%s: the log has %+v, want %+v", c.mechanism, got, c.want)
		}
	}

	topics := kmsg.NewPtrMetadataRequest()
	topics.SetVersion(12)
	talk(t, addr, encode(topics, 1))
	if events := notes.take(); len(events) != 1 || events[0].ErrorCode != "ILLEGAL_SASL_STATE" {
		t.Errorf("of a request without a login the log has %+v", events)
	}
}

// TestARefusedTokenIsExplained: the client hears only that its token is invalid. The broker's log
// says why, and does not send the operator to look for passwords.
func TestARefusedTokenIsExplained(t *testing.T) {
	provider := httptest.NewServer(http.NotFoundHandler())
	defer provider.Close()
	oauth, err := security.NewOAuth(security.OAuthConfig{JWKSEndpointURL: provider.URL, ExpectedIssuer: "i",
		ExpectedAudience: "a"})
	if err != nil {
		t.Fatal(err)
	}
	book := &logBook{}
	s, _ := startServer(t, Config{Logger: slog.New(slog.NewTextHandler(book, nil))})
	p := dial(t, serveOn(t, s, Listener{Name: "CLIENTS", Security: "SASL_PLAINTEXT",
		SASL: &security.SASL{Enabled: []string{security.OAuthBearer}, OAuth: oauth}}))

	choice := kmsg.NewPtrSASLHandshakeRequest()
	choice.Mechanism = security.OAuthBearer
	ask[*kmsg.SASLHandshakeResponse](p, choice, 1)
	for _, message := range []string{"n,,\x01auth=Bearer guessed\x01\x01", "\x01"} {
		login := kmsg.NewPtrSASLAuthenticateRequest()
		login.SASLAuthBytes = []byte(message)
		ask[*kmsg.SASLAuthenticateResponse](p, login, 2)
	}
	if text := book.String(); !strings.Contains(text, "malformed jwt") ||
		!strings.Contains(text, "sasl.oauthbearer") || strings.Contains(text, "guessed") {
		t.Errorf("the log says %s", text)
	}
}

// TestNothingBeforeTheLogin: no API but those of the login is answered, and the log says what the
// client lacks.
func TestNothingBeforeTheLogin(t *testing.T) {
	book := &logBook{}
	s, _ := startServer(t, Config{Logger: slog.New(slog.NewTextHandler(book, nil))})
	addr := serveOn(t, s, Listener{Name: "CLIENTS", Security: "SASL_PLAINTEXT", SASL: newUsers(t)})
	for key, a := range registry {
		if key == int16(kmsg.ApiVersions) || key == int16(kmsg.SASLHandshake) || key == int16(kmsg.SASLAuthenticate) {
			continue
		}
		req := kmsg.RequestForKey(key)
		req.SetVersion(a.max)
		if answer := talk(t, addr, encode(req, 1)); answer != "" {
			t.Errorf("%s is answered: %x", a.key.Name(), answer)
		}
	}
	if text := book.String(); !strings.Contains(text, "before it has logged in") ||
		!strings.Contains(text, "sasl.mechanism") {
		t.Errorf("the log does not say what is wrong: %s", text)
	}
	huge := encode(named(), 1)
	binary.BigEndian.PutUint32(huge, 50<<20)
	if answer := talk(t, addr, huge); answer != "" {
		t.Errorf("answer %x", answer)
	}
}

// TestOldClientsLogIn: those that send the messages of the mechanism without a header.
func TestOldClientsLogIn(t *testing.T) {
	seen := &witness{}
	s, _ := startServer(t, Config{Authorizer: seen})
	p := dial(t, serveOn(t, s, Listener{Name: "CLIENTS", Security: "SASL_PLAINTEXT", SASL: newUsers(t)}))

	choice := kmsg.NewPtrSASLHandshakeRequest()
	choice.Mechanism = security.Plain
	if code := ask[*kmsg.SASLHandshakeResponse](p, choice, 0).ErrorCode; code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	p.write(sized([]byte("\x00bob\x00builder")))
	empty := make([]byte, 4)
	if _, err := p.conn.Read(empty); err != nil || !bytes.Equal(empty, make([]byte, 4)) {
		t.Fatalf("%x, %v", empty, err)
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	ask[*kmsg.DescribeClusterResponse](p, req, 1)
	if seen.last() != "User:bob" {
		t.Errorf("the request was of %s", seen.last())
	}
}

// TestProtocolsThatDoNotFit: the log names the mistake of a client that does not speak TLS where it
// should, or has another authority.
func TestProtocolsThatDoNotFit(t *testing.T) {
	book := &logBook{}
	s, _ := startServer(t, Config{Logger: slog.New(slog.NewTextHandler(book, nil))})
	addr := serveOn(t, s, Listener{Name: "SSL", Security: "SSL", TLS: newTLS(t, newAuthority(t), "broker", nil)})

	talk(t, addr, encode(named(), 1))
	talk(t, addr, []byte("GET / HTTP/1.1\r\n\r\n"))
	if err := describe(t, addr, kgo.DialTLSConfig(newTLS(t, newAuthority(t), "stranger",
		nil).Client("127.0.0.1"))); err == nil {
		t.Error("a client trusts another authority")
	}
	for _, want := range []string{"does not speak TLS", "speaks HTTP", "does not trust this broker's certificate"} {
		eventually(t, want, func() bool { return strings.Contains(book.String(), want) })
	}
}

func (w *witness) AllowsSome(Principal, string, kmsg.ACLOperation, kmsg.ACLResourceType) bool {
	return true
}

// TestADeafClientHoldsUpNoStop: a server that stops closes one connection after the other, and
// waits for no client that takes nothing any more.
func TestADeafClientHoldsUpNoStop(t *testing.T) { synctest.Test(t, testADeafClientHoldsUpNoStop) }

func testADeafClientHoldsUpNoStop(t *testing.T) {
	client, broker := net.Pipe()
	defer client.Close()
	s, _ := unplugged(t, imageOf())
	c := s.newConn(t.Context(), broker, Listener{Name: "CLIENTS", TLS: newTLS(t, newAuthority(t), "broker", nil)})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.serve()
	}()
	p := &peer{t: t, conn: tls.Client(client, &tls.Config{InsecureSkipVerify: true})}
	ask[*kmsg.MetadataResponse](p, kmsg.NewPtrMetadataRequest(), 12)

	begun := time.Now()
	c.kill()
	if took := time.Since(begun); took > 0 {
		t.Errorf("closing one connection takes %v", took)
	}
	<-ended
}

// TestAPanicInAnOldLogin: it closes the connection of the client, and the broker goes on.
func TestAPanicInAnOldLogin(t *testing.T) {
	users := newUsers(t)
	users.Access = func() *metadata.Access { panic("login") }
	s, _ := startServer(t, Config{})
	p := dial(t, serveOn(t, s, Listener{Name: "CLIENTS", SASL: users}))
	choice := kmsg.NewPtrSASLHandshakeRequest()
	choice.Mechanism = security.Plain
	ask[*kmsg.SASLHandshakeResponse](p, choice, 0)
	p.write(sized([]byte("\x00alice\x00wonder land")))
	p.closed()
	if n := metric(t, s, "varve_server_panics_total"); n != 1 {
		t.Errorf("%v panics counted", n)
	}
}
