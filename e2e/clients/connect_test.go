//go:build e2e

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/internal/test/testcluster"
)

// A connectJob copies the lines of a file through a topic into a file, with Kafka's own connectors
// on distributed workers.
type connectJob struct {
	dir, addr string
	settings  string // more lines for the workers' properties
	in        *os.File
	sent      []string
}

// connect runs the job: a second worker takes a part of it and leaves, the broker is killed, and
// the last worker is started anew. The broker encrypts, gets another certificate before it is
// killed, and wants a password of the workers and of their connectors.
func connect(t *testing.T) row {
	s := site{brokers: []*testcluster.Broker{nil}}
	job := &connectJob{dir: t.TempDir()}
	if *against == "kafka" {
		s.brokers[0] = start(t)
	} else {
		s = safeSite(t, 1, byPassword)
		job.settings = s.safety.properties("") + s.safety.properties("producer.") + s.safety.properties("consumer.")
	}
	b := s.brokers[0]
	job.addr = b.Addr
	makeTopicBy(t, s.franz(t), "lines", partitions, nil)
	var err error
	if job.in, err = os.Create(filepath.Join(job.dir, "in.txt")); err != nil {
		t.Fatal(err)
	}
	defer job.in.Close()

	one := job.worker(t, "one")
	one.configure(t, "source", fmt.Sprintf(`{"connector.class": "FileStreamSource", "file": %q, "topic": "lines"}`,
		job.in.Name()))
	one.configure(t, "sink",
		`{"connector.class": "FileStreamSink", "file": "out.txt", "topics": "lines", "tasks.max": 2}`)
	job.deliver(t)
	two := job.worker(t, "two")
	testcluster.Eventually(t, patience, func() error {
		job.deliver(t)
		if len(job.written(t, "two")) == 0 {
			return fmt.Errorf("the second worker writes nothing: %s",
				one.call(t, http.MethodGet, "/connectors/sink/status", ""))
		}
		return nil
	})
	two.stop(t)
	job.deliver(t)

	s.renew(t)
	b.Kill(t)
	job.send(t)
	b.Start(t)
	job.delivered(t)

	version := one.version(t)
	one.stop(t)
	before := len(job.written(t, "one"))
	job.send(t)
	job.worker(t, "one")
	job.delivered(t)
	if got := len(job.written(t, "one")) - before; got != linesAtOnce {
		t.Errorf("a worker that started anew wrote %d lines, %d are new", got, linesAtOnce)
	}
	return row{"java-connect", version, []string{"group", "resume", "kill", "safe"}}
}

const linesAtOnce = 40

// send appends new lines to the file that the source reads.
func (j *connectJob) send(t *testing.T) {
	t.Helper()
	for range linesAtOnce {
		j.sent = append(j.sent, fmt.Sprintf("line %d", len(j.sent)))
	}
	if _, err := fmt.Fprintln(j.in, strings.Join(j.sent[len(j.sent)-linesAtOnce:], "\n")); err != nil {
		t.Fatal(err)
	}
}

// delivered waits until the sinks have written all lines.
func (j *connectJob) delivered(t *testing.T) {
	t.Helper()
	testcluster.Eventually(t, patience, func() error {
		times := count(append(j.written(t, "one"), j.written(t, "two")...))
		if len(times) < len(j.sent) {
			return fmt.Errorf("%d lines of %d are written", len(times), len(j.sent))
		}
		return nil
	})
}

func (j *connectJob) deliver(t *testing.T) {
	t.Helper()
	j.send(t)
	j.delivered(t)
}

// written is what the sink of a worker wrote.
func (j *connectJob) written(t *testing.T, worker string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(j.dir, worker, "out.txt"))
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return lines(string(text))
}

// A worker is a process of Connect in a directory of its own, where its sink writes.
type worker struct {
	cmd  *exec.Cmd
	rest string // URL
	log  string
}

// properties configures a worker. Its producer goes on to another partition after each hundred
// bytes, so that every sink has lines to write.
func (j *connectJob) properties(rest string) string {
	return fmt.Sprintf(`bootstrap.servers=%s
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
offset.flush.interval.ms=500
heartbeat.interval.ms=500
session.timeout.ms=10000
scheduled.rebalance.max.delay.ms=0
consumer.session.timeout.ms=10000
consumer.heartbeat.interval.ms=500
producer.batch.size=100
%s`, j.addr, rest, j.settings)
}

// worker starts a worker. One that had the same name before leaves its directory to it.
func (j *connectJob) worker(t *testing.T, name string) *worker {
	t.Helper()
	dir := filepath.Join(j.dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	w := &worker{rest: "http://" + testcluster.FreeAddress(t), log: filepath.Join(dir, "log")}
	config := filepath.Join(dir, "worker.properties")
	if err := os.WriteFile(config, []byte(j.properties(w.rest)), 0o644); err != nil {
		t.Fatal(err)
	}

	log, err := os.OpenFile(w.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	w.cmd = exec.Command(clientScript(t), "connect", config)
	w.cmd.Dir = dir
	w.cmd.Stdout = log
	w.cmd.Stderr = log
	w.cmd.SysProcAttr = testcluster.DieWithParent()
	if err := w.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = w.cmd.Process.Kill() // no-ops after stop
		_ = w.cmd.Wait()
		if t.Failed() {
			text, err := os.ReadFile(w.log)
			t.Logf("worker %s said (%v):\n%s", name, err, text[max(0, len(text)-8000):])
		}
	})
	return w
}

// call waits for the worker to take a request.
func (w *worker) call(t *testing.T, method, path, body string) string {
	t.Helper()
	var answer string
	testcluster.Eventually(t, patience, func() error {
		req, err := http.NewRequestWithContext(t.Context(), method, w.rest+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		answer = string(text)
		if err == nil && resp.StatusCode/100 != 2 {
			err = fmt.Errorf("%s %s: %s %s", method, path, resp.Status, answer)
		}
		return err
	})
	return answer
}

func (w *worker) configure(t *testing.T, connector, config string) {
	t.Helper()
	w.call(t, http.MethodPut, "/connectors/"+connector+"/config", config)
}

func (w *worker) version(t *testing.T) string {
	t.Helper()
	var about struct{ Version string }
	if err := json.Unmarshal([]byte(w.call(t, http.MethodGet, "/", "")), &about); err != nil {
		t.Fatal(err)
	}
	return about.Version
}

// stop ends the worker cleanly: it commits and leaves the group.
func (w *worker) stop(t *testing.T) {
	t.Helper()
	if err := w.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	stuck := time.AfterFunc(patience, func() { _ = w.cmd.Process.Kill() })
	_ = w.cmd.Wait() // Java ends by the signal's number
	if !stuck.Stop() {
		t.Fatalf("the worker did not end within %v, see %s", patience, w.log)
	}
}
