//go:build e2e

package pipelines

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
)

// A connectWorker is a distributed worker of Kafka Connect. All that it knows is in topics.
type connectWorker struct {
	*job
	rest string // URL
}

const workerProperties = `bootstrap.servers=%s
listeners=%s
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.replication.factor=-1
offset.storage.replication.factor=-1
status.storage.replication.factor=-1
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
plugin.discovery=service_load
offset.flush.interval.ms=500
heartbeat.interval.ms=500
session.timeout.ms=6000
scheduled.rebalance.max.delay.ms=0
`

// startConnect runs a worker until the test ends. It does not wait until the worker answers.
func startConnect(t *testing.T, c *testcluster.Cluster) *connectWorker {
	t.Helper()
	rest := "http://" + testcluster.FreeAddress(t)
	config := filepath.Join(t.TempDir(), "worker.properties")
	if err := os.WriteFile(config, fmt.Appendf(nil, workerProperties, c.Bootstrap(), rest), 0o644); err != nil {
		t.Fatal(err)
	}
	return &connectWorker{startJob(t, clientScript(t), "connect", config), rest}
}

// addSource waits until the worker has taken a connector that writes the lines of a file to a
// topic.
func (w *connectWorker) addSource(t *testing.T, name, file, topic string) {
	t.Helper()
	config := fmt.Sprintf(`{"connector.class": "FileStreamSource", "file": %q, "topic": %q}`, file, topic)
	testcluster.Eventually(t, patience, func() error {
		_, err := w.call(t, http.MethodPut, "/connectors/"+name+"/config", config)
		return err
	})
}

// awaitAnswer waits until the answer to a GET contains want.
func (w *connectWorker) awaitAnswer(t *testing.T, path, want string) {
	t.Helper()
	testcluster.Eventually(t, patience, func() error {
		answer, err := w.call(t, http.MethodGet, path, "")
		if err == nil && !strings.Contains(answer, want) {
			err = fmt.Errorf("%s is %s, want %s", path, answer, want)
		}
		return err
	})
}

// call sends one request to the worker's REST API.
func (w *connectWorker) call(t *testing.T, method, path, body string) (answer string, err error) {
	req, err := http.NewRequestWithContext(t.Context(), method, w.rest+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s %s", method, path, resp.Status, text)
	}
	return string(text), err
}

// A lineFile is a file of numbered lines for a source connector.
type lineFile struct {
	*os.File
	lines, bytes int // so far
}

func newLineFile(t *testing.T) *lineFile {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "lines.txt"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	return &lineFile{File: file}
}

// appendRound appends perRound new lines.
func (f *lineFile) appendRound(t *testing.T) {
	t.Helper()
	for range perRound {
		n, err := fmt.Fprintln(f, "line", f.lines)
		if err != nil {
			t.Fatal(err)
		}
		f.lines++
		f.bytes += n
	}
}
