package testcli

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/config/environ"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// A Transcript keeps what is written to it. It is safe for concurrent use.
type Transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *Transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

// Said returns all that has been written.
func (s *Transcript) Said() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// A Program is a command that runs beside the test, at most until the test ends. Its transcript has
// what a terminal would show: both outputs, the log, and the error.
type Program struct {
	Transcript
	Cmd       *exec.Cmd // nil without UseProcesses
	Interrupt func()    // tells it to end in good order, as SIGTERM does, and does not wait
	Done      chan struct{}
	Err       error // set before done is closed

	// A program may stand for one run of a broker instead. It supports said, await, address, stop and kill.
	Broker  *testcluster.Broker
	logFrom int // where this run begins in the broker's log
}

// Said returns all that the program has written.
func (p *Program) Said() string {
	if p.Broker == nil {
		return p.Transcript.Said()
	}
	log, _ := os.ReadFile(p.Broker.Log) // there is none before the first start
	return string(log[min(p.logFrom, len(log)):])
}

// StartProgram runs a command in the background.
func StartProgram(t *testing.T, args ...string) *Program {
	t.Helper()
	p := &Program{Done: make(chan struct{})}
	vars := Environment(t)
	if vars.Get(AsProgram) != "" {
		p.startProcess(t, vars, args)
		return p
	}

	// Not t.Context(): programs end in the reverse order of their starts, after their clients.
	ctx, cancel := context.WithCancel(environ.With(context.Background(), vars))
	p.Interrupt = cancel
	go func() {
		defer close(p.Done)
		if p.Err = ExecuteIn(ctx, nil, p, p, args); p.Err != nil {
			fmt.Fprintln(p, "varve:", textfmt.OneLine(p.Err))
		}
	}()
	t.Cleanup(func() {
		cancel()
		_ = p.End(t) // a test that cares has asked
	})
	return p
}

// startProcess starts p in a process group of its own, as a shell does.
func (p *Program) startProcess(t *testing.T, vars, args []string) {
	t.Helper()
	self, err := os.Executable()
	Check(t, err)
	p.Cmd = exec.Command(self, args...)
	p.Cmd.Env, p.Cmd.Stdout, p.Cmd.Stderr = vars, p, p
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	Check(t, p.Cmd.Start())
	p.Interrupt = func() { _ = p.Cmd.Process.Signal(syscall.SIGTERM) }
	go func() {
		defer close(p.Done)
		p.Err = p.Cmd.Wait()
	}()
	t.Cleanup(func() { p.Kill(t) })
}

// Await waits until the program has written text.
func (p *Program) Await(t *testing.T, text string) {
	t.Helper()
	written := func() bool { return strings.Contains(p.Said(), text) }
	testwait.Poll(ProcessTime, 5*time.Millisecond, func() bool {
		select {
		case <-p.Done:
			return true
		default:
			return written()
		}
	})
	if !written() {
		t.Fatalf("no %q in\n%s", text, p.Said())
	}
}

// End waits for the program, and returns its error or exit status.
func (p *Program) End(t *testing.T) error {
	t.Helper()
	select {
	case <-p.Done:
		return p.Err
	case <-time.After(ProcessTime):
	}
	if p.Cmd != nil {
		_ = p.Cmd.Process.Signal(syscall.SIGQUIT) // it prints its goroutines
		<-p.Done
	}
	t.Fatalf("the program does not end:\n%s", p.Said())
	return nil
}

// Stop interrupts the program, and wants it to end well.
func (p *Program) Stop(t *testing.T) {
	t.Helper()
	if p.Broker != nil {
		p.Broker.Stop(t)
		return
	}
	p.Interrupt()
	if err := p.End(t); err != nil {
		t.Fatalf("%v\n%s", err, p.Said())
	}
}

// StopNeedingDisk stops a broker whose disk has records that the bucket cannot take, and wants it to say so.
func (p *Program) StopNeedingDisk(t *testing.T) {
	t.Helper()
	if err := p.Broker.TryStop(); !testcluster.IsDiskNeeded(err) {
		t.Fatalf("%v, want exit status 3\n%s", err, p.Said())
	}
}

// Kill is kill -9, and returns when the process is gone.
func (p *Program) Kill(t *testing.T) {
	t.Helper()
	if p.Broker != nil {
		p.Broker.Kill(t)
		return
	}
	if p.Cmd == nil {
		t.Fatal("kill needs useProcesses")
	}
	_ = p.Cmd.Process.Kill() // fails if it has ended already
	<-p.Done
}

// Address returns a broker's address for "kafka", "http" or "registry".
func (p *Program) Address(name string) string {
	if b := p.Broker; b != nil {
		return map[string]string{"kafka": b.Addr, "http": b.HTTP, "registry": b.Registry}[name]
	}
	return regexp.MustCompile(`ready .*?` + name + `=(\S+)`).FindStringSubmatch(p.Said())[1]
}
