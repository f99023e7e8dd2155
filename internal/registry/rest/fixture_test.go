package rest_test

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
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
func tryStart(t *testing.T, more ...settings) (*testcluster.Broker, error) {
	t.Helper()
	options := []testcluster.ClusterOption{inprocess.Run(), testcluster.Stopped(), testcluster.Registry(),
		testcluster.DefaultIntervals(), testcluster.Set("connection.failed.authentication.delay.ms", "0")}
	for _, m := range more {
		options = append(options, testcluster.SetAll(m))
	}
	b := testcluster.New(t, options...).Broker(1)
	return b, b.TryStart()
}

func start(t *testing.T, more ...settings) client {
	t.Helper()
	b, err := tryStart(t, more...)
	check(t, err)
	return client{t, b, &http.Transport{}, http.Header{"Content-Type": {"application/vnd.schemaregistry.v1+json"}}}
}

type client struct {
	t         *testing.T
	broker    *testcluster.Broker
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
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.broker.Registry+path, strings.NewReader(body))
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
