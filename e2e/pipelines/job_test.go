//go:build e2e

package pipelines

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"varve/internal/test/testcluster"
)

// A job is a Java process that reads one topic and writes another.
type job struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when the process is gone
	err   error         // how it ended, to be read after ended
}

// startJob runs a program until the test ends. What it says is printed if the test fails.
func startJob(t *testing.T, program string, args ...string) *job {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	j := &job{cmd: exec.Command(program, args...), ended: make(chan struct{})}
	j.cmd.Stdout = out
	j.cmd.Stderr = out
	j.cmd.SysProcAttr = testcluster.DieWithParent()
	if err := j.cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() {
		defer close(j.ended)
		j.err = j.cmd.Wait()
	}()
	t.Cleanup(func() {
		j.kill()
		if !t.Failed() {
			return
		}
		text, err := os.ReadFile(log)
		t.Logf("%s says at its end (%v):\n%s", args, err, text[max(0, len(text)-5000):])
	})
	return j
}

// kill ends the job by SIGKILL and waits for it. It does nothing when the job has ended.
func (j *job) kill() {
	select {
	case <-j.ended:
		return
	default:
	}
	_ = j.cmd.Process.Kill() // the job may end by itself meanwhile
	<-j.ended
}

func clientScript(t *testing.T) string {
	return filepath.Join(testcluster.Root(t), "testdata/clients/clients.sh")
}
