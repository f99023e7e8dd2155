package scenario

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testwait"
)

type registrySettings = map[string]string

// tryStartRegistry runs a broker until the test ends. Later settings win.
func tryStartRegistry(t *testing.T, more ...registrySettings) (*testcluster.Broker, error) {
	t.Helper()
	options := []testcluster.ClusterOption{inprocess.Run(), testcluster.Stopped(), testcluster.Registry(),
		testcluster.DefaultIntervals(), testcluster.Set("connection.failed.authentication.delay.ms", "0")}
	for _, m := range more {
		options = append(options, testcluster.SetAll(m))
	}
	b := testcluster.New(t, options...).Broker(1)
	return b, b.TryStart()
}

func startRegistry(t *testing.T, more ...registrySettings) registryClient {
	t.Helper()
	b, err := tryStartRegistry(t, more...)
	check(t, err)
	return registryClient{t, b, &http.Transport{},
		http.Header{"Content-Type": {"application/vnd.schemaregistry.v1+json"}}}
}

type registryClient struct {
	t         *testing.T
	broker    *testcluster.Broker
	transport *http.Transport
	header    http.Header
}

func (c registryClient) with(header, value string) registryClient {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	return c
}

// send takes "METHOD PATH [BODY]". The status is 0 if there is no response.
func (c registryClient) send(line string) (status int, body string, header http.Header) {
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
func (c registryClient) want(line string, status int, part string) string {
	c.t.Helper()
	got, body, _ := c.send(line)
	if got != status || !strings.Contains(body, part) {
		c.t.Errorf("%.200s: %d %.400s, want %d with %.200s", line, got, body, status, part)
	}
	return body
}

// await waits until a change has reached the broker.
func (c registryClient) await(line string, status int) {
	c.t.Helper()
	testwait.Poll(time.Minute, 5*time.Millisecond, func() bool {
		got, _, _ := c.send(line)
		return got == status
	})
	c.want(line, status, "")
}

// schemaBody returns a request for a schema, with further fields.
func schemaBody(text string, fields ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(fields, `"schema":`+string(quoted)), ",") + "}"
}

func avroRecord(fields string) string {
	return `{"type":"record","name":"Order","fields":[` + fields + `]}`
}

var (
	firstSchema        = schemaBody(avroRecord(""))
	secondSchema       = schemaBody(avroRecord(`{"name":"note","type":"string","default":""}`))
	incompatibleSchema = schemaBody(avroRecord(`{"name":"price","type":"long"}`))
)
