//go:build e2e

package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// connectExactlyOnce has a source connector write a file to a topic on two workers with
// exactly.once.source.support (KIP-618). The worker that does it is killed in the middle, and the
// other one goes on. The topic has each line once.
func connectExactlyOnce(t *testing.T) {
	b := start(t)
	makeTopic(t, b.Addr, "lines", partitions, nil)
	job := &connectJob{dir: t.TempDir(), addr: b.Addr, settings: "exactly.once.source.support=enabled\n"}
	var err error
	if job.in, err = os.Create(filepath.Join(job.dir, "in.txt")); err != nil {
		t.Fatal(err)
	}
	defer job.in.Close()

	one := job.worker(t, "one")
	two := job.worker(t, "two")
	one.configure(t, "source", fmt.Sprintf(`{"connector.class": "FileStreamSource", "file": %q, "topic": "lines",
		"exactly.once.support": "required"}`, job.in.Name()))
	victim := workerOf(t, "source", one, two)

	// All of these lines are one transaction. The worker dies when the first of them is in the log.
	reader := franz(t, b.Addr, kgo.ConsumeTopics("lines"))
	defer reader.Close()
	for range 40 {
		job.send(t)
	}
	poll(t, reader, 1)
	victim.kill(t)
	job.send(t)

	var got []string
	testcluster.Eventually(t, patience, func() error {
		records, err := readCommitted(reader, "lines")
		if err != nil {
			return err
		}
		got = nil
		for _, r := range records {
			got = append(got, string(r.Value))
		}
		if len(got) < len(job.sent) {
			return fmt.Errorf("%d lines of %d are written", len(got), len(job.sent))
		}
		return nil
	})
	if err := equalRecords(job.sent, got); err != nil {
		t.Error(err)
	}
}

// workerOf waits for the only task of a connector to run, and returns the worker that has it.
func workerOf(t *testing.T, connector string, workers ...*worker) *worker {
	t.Helper()
	var found *worker
	testcluster.Eventually(t, patience, func() error {
		var status struct {
			Tasks []struct {
				State  string
				Worker string `json:"worker_id"`
			}
		}
		answer := workers[0].call(t, http.MethodGet, "/connectors/"+connector+"/status", "")
		if err := json.Unmarshal([]byte(answer), &status); err != nil {
			return err
		}
		if len(status.Tasks) != 1 || status.Tasks[0].State != "RUNNING" {
			return fmt.Errorf("the task does not run: %s", answer)
		}

		i := slices.IndexFunc(workers, func(w *worker) bool { return w.rest == "http://"+status.Tasks[0].Worker })
		if i < 0 {
			return fmt.Errorf("none of the workers has the task: %s", answer)
		}
		found = workers[i]
		return nil
	})
	return found
}

// kill ends the worker by SIGKILL.
func (w *worker) kill(t *testing.T) {
	t.Helper()
	if err := w.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = w.cmd.Wait() // it ends by the signal
}
