package rest_test

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"varve/internal/broker"
	"varve/internal/config"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

func TestMain(m *testing.M) { os.Exit(testpg.Main(m).Run()) }

type settings = map[string]string

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tryStart runs a broker until the test ends. Later settings win.
func tryStart(t *testing.T, more ...settings) (*broker.Broker, error) {
	t.Helper()
	set := settings{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0", "varve.http.listen": "127.0.0.1:0",
		"varve.registry.listen": "127.0.0.1:0", "log.dirs": t.TempDir(), "varve.bucket.url": "file://" + t.TempDir(),
		"connection.failed.authentication.delay.ms": "0"}
	for _, m := range more {
		maps.Copy(set, m)
	}
	if set["varve.metadata.url"] == "" {
		set["varve.metadata.url"] = testpg.URL(t)
	}
	cfg, err := config.NewBroker(set)
	if err != nil {
		return nil, err
	}
	b, err := broker.Start(t.Context(), broker.Config{Settings: cfg})
	if err == nil {
		t.Cleanup(func() { check(t, b.Stop()) })
	}
	return b, err
}

func start(t *testing.T, more ...settings) client {
	t.Helper()
	b, err := tryStart(t, more...)
	check(t, err)
	return client{t, b, &http.Transport{}, http.Header{"Content-Type": {"application/vnd.schemaregistry.v1+json"}}}
}

type client struct {
	t         *testing.T
	broker    *broker.Broker
	transport *http.Transport
	header    http.Header
}

func (c client) with(header, value string) client {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	return c
}

// send takes "METHOD PATH [BODY]". The status is 0 if there is no response.
func (c client) send(line string) (status int, body string, header http.Header) {
	c.t.Helper()
	method, line, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.broker.RegistryURL()+path, strings.NewReader(body))
	check(c.t, err)
	req.Header, req.Host, req.TransferEncoding = c.header, c.header.Get("Host"), c.header["Transfer-Encoding"]
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return 0, err.Error(), nil
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(c.t, err)
	return resp.StatusCode, string(text), resp.Header
}

// want returns the body, which must contain part.
func (c client) want(line string, status int, part string) string {
	c.t.Helper()
	got, body, _ := c.send(line)
	if got != status || !strings.Contains(body, part) {
		c.t.Errorf("%.200s: %d %.400s, want %d with %.200s", line, got, body, status, part)
	}
	return body
}

// await waits until a change has reached the broker.
func (c client) await(line string, status int) {
	c.t.Helper()
	testwait.Poll(time.Minute, 5*time.Millisecond, func() bool {
		got, _, _ := c.send(line)
		return got == status
	})
	c.want(line, status, "")
}

// body returns a request for a schema, with further fields.
func body(text string, fields ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(fields, `"schema":`+string(quoted)), ",") + "}"
}

func record(fields string) string {
	return `{"type":"record","name":"Order","fields":[` + fields + `]}`
}

var (
	first        = body(record(""))
	second       = body(record(`{"name":"note","type":"string","default":""}`))
	incompatible = body(record(`{"name":"price","type":"long"}`))
)
