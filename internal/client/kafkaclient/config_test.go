package kafkaclient

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestWhoSaysWhereTheBrokersAre: the flag counts before -X, -X before the file, and the file before
// the environment.
func TestWhoSaysWhereTheBrokersAre(t *testing.T) {
	file := map[string]string{"bootstrap.servers": "file:1"}
	env := map[string]string{"VARVE_BROKERS": "env:1,[::1]"}
	for _, c := range []struct {
		source Source
		env    map[string]string
		want   []string
	}{
		{Source{}, nil, []string{DefaultBrokers}},
		{Source{}, env, []string{"env:1", "[::1]:9092"}},
		{Source{File: file}, env, []string{"file:1"}},
		{Source{File: map[string]string{}}, env, []string{"env:1", "[::1]:9092"}},
		{Source{File: file, X: []string{"brokers=x"}}, env, []string{"x:9092"}},
		{Source{File: file, X: []string{"brokers=x"}, Brokers: "flag:1, flag:2"}, env, []string{"flag:1", "flag:2"}},
	} {
		c.source.Env = func(name string) (string, bool) { value, found := c.env[name]; return value, found }
		got, err := c.source.Read()
		if err != nil || !slices.Equal(got.Brokers, c.want) {
			t.Errorf("%+v: %v, %v; want %v", c.source, got, err, c.want)
		}
	}
}

// TestHowToLogIn: the short names make a safe connection of what they say. Errors name what is
// wrong, without the password.
func TestHowToLogIn(t *testing.T) {
	file := map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": `x required username="a" password="b";`}
	for _, c := range []struct {
		x             string
		file          map[string]string
		secure, login bool
		wrong         string
	}{
		{"", nil, false, false, ""},
		{"tls.enabled=true", nil, true, false, ""},
		{`user=al"ice pass=sec\ret"`, nil, false, true, ""},
		{"user=alice pass=hunter2 tls.enabled=true sasl.mechanism=plain", nil, true, true, ""},
		{"", file, true, true, ""},
		{"tls.enabled=false", file, false, true, ""},
		{"tls.enabled=perhaps pass=hunter2", nil, false, false, "tls.enabled"},
		{"user=alice pass=hunter2 sasl.mechanism=GSSAPI", nil, false, true, "sasl.mechanism"},
		{"password=hunter2", nil, false, false, "KEY is one of admin.url, brokers, oauth"},
		{"tls.ca=" + filepath.Join(t.TempDir(), "none"), nil, false, false, "tls.ca"},
		{"tls.enabled=true tls.cert=config_test.go", nil, false, false, "tls.cert and tls.key"},
	} {
		source := Source{X: strings.Fields(c.x), File: c.file, Env: func(string) (string, bool) { return "", false }}
		got, err := source.Read()
		said := ""
		if err != nil {
			said = err.Error()
		}
		if (said == "") != (c.wrong == "") || !strings.Contains(said, c.wrong) || strings.Contains(said, "hunter2") {
			t.Errorf("%s: %v, want %q", c.x, err, c.wrong)
		}
		if err == nil && (got.protocol.tls != c.secure || got.protocol.sasl != c.login) {
			t.Errorf("%s: encrypts %v, logs in %v", c.x, got.protocol.tls, got.protocol.sasl)
		}
	}
}

// TestNobodyAnswers: the error says which address was asked, and what to do.
func TestNobodyAnswers(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	// The near end of a connection has a port at which nobody listens. While the test holds it,
	// nobody else can.
	held, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()

	// A listener that closes each connection is like a broker that wants a login. It does so with
	// and without a reset, in turns.
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	go func() {
		for reset := true; ; reset = !reset {
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			if reset {
				_ = connection.(*net.TCPConn).SetLinger(0)
			} else {
				_, _ = connection.Read(make([]byte, 1024))
			}
			_ = connection.Close()
		}
	}()

	for address, want := range map[string]string{listener.Addr().String(): "it closes",
		held.LocalAddr().String(): "nothing listens"} {
		source := Source{Brokers: address, Env: func(string) (string, bool) { return "", false }}
		cfg, err := source.Read()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.Connect(t.Context()); err == nil || !strings.Contains(err.Error(), address+": "+want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
}
