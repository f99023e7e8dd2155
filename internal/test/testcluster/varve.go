package testcluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// devBrokers is how many brokers of one `varve dev` have ports: each takes the next one.
const devBrokers = 3

// DevDirLikeKafka returns a directory for StartDev in which `varve dev` has Kafka's default retention, for comparisons.
func DevDirLikeKafka(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "varve.properties"), []byte("node.id=1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// StartDev runs `varve dev` with its own Postgres and bucket in dir, with further arguments if
// given.
func StartDev(t testing.TB, dir string, args ...string) *Broker {
	t.Helper()
	scheme, registry := "http://", freeAddresses(t, devBrokers)
	if slices.Contains(args, "--secure") {
		scheme = "https://"
	}
	b := StartDevOf(t, Binary(t), dir, append([]string{"--registry", registry}, args...)...)
	b.Registry = scheme + registry
	return b
}

// StartDevOf is StartDev with another varve than this tree's. See Broker.SetProgram.
func StartDevOf(t testing.TB, binary, dir string, args ...string) *Broker {
	t.Helper()
	b := NewDev(binary, dir, args...)
	b.Addr = freeAddresses(t, devBrokers)
	b.HTTP = freeAddresses(t, devBrokers)

	// Cleanups run in reverse order. So the broker has ended by the time of this one.
	t.Cleanup(func() { endOrphans(t, dir) })
	return begin(t, b)
}

// NewDev returns a `varve dev` in dir that does not run yet. It will listen on any free ports. The
// caller has to end what it starts.
func NewDev(binary, dir string, args ...string) *Broker {
	return &Broker{Dir: dir, Log: filepath.Join(dir, "varve.log"), Addr: loopback(0), HTTP: loopback(0),
		system: &varve{binary: binary, command: []string{"dev", "--data", filepath.Join(dir, "data")}, args: args}}
}

// StartBroker runs `varve broker --config FILE` with the environment given as KEY=value. The
// listeners are set through it.
func StartBroker(t testing.TB, dir, config string, env ...string) *Broker {
	t.Helper()
	return begin(t, NewBroker(Binary(t), dir, config, env...))
}

// NewBroker returns a `varve broker --config FILE` that does not run yet. The caller has to end
// what it starts.
func NewBroker(binary, dir, config string, env ...string) *Broker {
	return &Broker{Dir: dir, Log: filepath.Join(dir, "varve.log"),
		system: &varve{binary: binary, command: []string{"broker", "--config", config}, env: env}}
}

// SetProgram has a varve broker run another binary from its next start on, as an upgrade does.
func (b *Broker) SetProgram(binary string) { b.system.(*varve).binary = binary }

// varve runs one sub-command that prints a ready line.
type varve struct {
	binary  string
	command []string
	args    []string
	env     []string
	cmd     *exec.Cmd
	ended   chan struct{} // closed when the process is gone and its output read
	err     error         // of Wait, to be read after ended
}

func (v *varve) pid() int { return v.cmd.Process.Pid }

// start runs the process, and returns when it has printed its ready line. Then b has the addresses
// that the line names.
func (v *varve) start(b *Broker) error {
	args := append([]string{}, v.command...)
	if v.command[0] == "dev" {
		// After a first start of several brokers, b has all their addresses. The flags want the
		// first.
		listen, _, _ := strings.Cut(b.Addr, ",")
		http, _, _ := strings.Cut(b.HTTP, ",")
		args = append(args, "--listen", listen, "--http", http)
	}
	v.cmd = exec.Command(v.binary, append(args, v.args...)...)
	v.cmd.Env = append(os.Environ(), v.env...)

	// Each start adds to the log, so that LogText has everything the broker said.
	log, err := os.OpenFile(b.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}

	v.cmd.Stderr = log
	if v.command[0] == "broker" { // dev has a Postgres to stop first
		v.cmd.SysProcAttr = DieWithParent()
	}

	stdout, err := v.cmd.StdoutPipe()
	if err != nil {
		log.Close()
		return err
	}
	if err := v.cmd.Start(); err != nil {
		log.Close()
		return err
	}

	ready := make(chan string, 1)
	v.ended = make(chan struct{})
	go v.follow(stdout, log, ready)
	select {
	case line := <-ready:
		return b.read(line)
	case <-v.ended:
		return fmt.Errorf("varve %s ended before it was ready: %w", v.command[0],
			errors.Join(v.err, errors.New(tail(b.Log, 5))))
	case <-time.After(patience):
		_ = v.cmd.Process.Kill() // the time-out is the error
		<-v.ended
		return fmt.Errorf("varve %s printed no ready line within %v", v.command[0], patience)
	}
}

// follow copies standard output to the log, and hands over the ready line. It owns Wait.
func (v *varve) follow(stdout io.Reader, log *os.File, ready chan<- string) {
	defer close(v.ended)
	defer log.Close()

	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		fmt.Fprintln(log, lines.Text())
		if strings.HasPrefix(lines.Text(), "ready ") {
			// start reads one ready line. Another one must not hold up the output.
			select {
			case ready <- lines.Text():
			default:
			}
		}
	}

	// Wait closes the pipe. Before the last line is read it would cut off the output.
	v.err = v.cmd.Wait()
}

// read takes the addresses out of `ready kafka=HOST:PORT http=HOST:PORT data=DIR`.
func (b *Broker) read(line string) error {
	for _, word := range strings.Fields(line) {
		key, value, _ := strings.Cut(word, "=")
		switch key {
		case "kafka":
			b.Addr = value
		case "http":
			b.HTTP = value
		case "registry":
			b.Registry = value
		}
	}
	if b.Addr == "" {
		return fmt.Errorf("no kafka= in the ready line %q", line)
	}
	return nil
}

func (v *varve) stop(b *Broker, kill bool) error {
	signal := syscall.SIGTERM
	if kill {
		signal = syscall.SIGKILL
	}

	if err := v.cmd.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}

	select {
	case <-v.ended:
	case <-time.After(patience):
		return fmt.Errorf("pid %d did not end within %v after %v", v.cmd.Process.Pid, patience, signal)
	}

	b.up = false // also after an error
	if !kill && v.err != nil {
		return fmt.Errorf("a clean stop ended with %w: %s", v.err, tail(b.Log, 1))
	}
	return nil
}

// hurry spares released versions: they wait for nothing, and die of a SIGINT just before their exit.
func (v *varve) hurry() {
	if self, _ := os.Executable(); slices.Contains([]string{binaryPath(), self, os.Args[0]}, v.cmd.Args[0]) {
		_ = v.cmd.Process.Signal(os.Interrupt) // it may have ended
	}
}

// PostgresPid is the process id of the Postgres that `varve dev` runs below its directory, 0 when
// there is none.
func (b *Broker) PostgresPid() int { return postgresPid(b.Dir) }

func postgresPid(dir string) int {
	pid := 0
	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.Name() != "postmaster.pid" {
			return nil // a file that goes while we look is no answer
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil
		}

		// A Postgres that was killed leaves the file behind. Signal 0 does nothing to a
		// process, and fails if there is none.
		first, _, _ := strings.Cut(string(text), "\n")
		if n, err := strconv.Atoi(strings.TrimSpace(first)); err == nil && syscall.Kill(n, 0) == nil {
			pid = n
		}
		return filepath.SkipAll
	})
	return pid
}

// endOrphans stops the Postgres that a killed `varve dev` left behind.
func endOrphans(t testing.TB, dir string) {
	pid := postgresPid(dir)
	if pid == 0 {
		return
	}

	command, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil || !strings.Contains(string(command), "postgres") {
		return // the number belongs to another process by now
	}

	// A test may have paused Postgres. It would not take note of SIGQUIT.
	_ = syscall.Kill(pid, syscall.SIGCONT)
	_ = syscall.Kill(pid, syscall.SIGQUIT) // Postgres' immediate shutdown

	Eventually(t, 10*time.Second, func() error {
		if syscall.Kill(pid, 0) == nil {
			// Postgres has ended, but nobody has asked for its exit status yet.
			if text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil &&
				strings.Contains(string(text), ") Z ") {
				return nil
			}
			return fmt.Errorf("postgres %d is still there", pid)
		}
		return nil
	})
}
