//go:build e2e && linux

package install

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/internal/test/testwait"
)

// patience bounds each command and each wait. No step of a newcomer may take longer.
const patience = 2 * time.Minute

// path is the PATH of all commands on a machine.
const path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// boot begins the first process of a machine. It gets an empty directory, and the one with the
// packages. After pivot_root, no path leads to a file of the host that can be written.
const boot = `set -eu
mount --make-rprivate /
mount -t tmpfs machine "$1"
cd "$1"
mkdir upper scratch merged
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=scratch machine merged
cd merged

mount -t proc proc proc
for dir in run dev; do mount -t tmpfs -o mode=755 $dir $dir; done
for device in null zero random urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
ln -s /proc/self/fd dev/fd
mkdir -m 1777 dev/shm
mount --bind -o ro "$2" mnt
if [ -n "${3-}" ]; then mkdir dev/shared; mount --bind "$3" dev/shared; fi

mkdir run/host
pivot_root . run/host
cd /
umount -l /run/host
ip link set lo up
`

// A machine has this one's programs, and its own files, processes and network. What is written
// there is in memory, and goes with the test. So do all its processes.
type machine struct {
	t   *testing.T
	pid int // of its first process, as the host knows it
}

// lacks ends a test that cannot run here. In CI that is a failure: nobody reads what was skipped.
func lacks(t *testing.T, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf("NOT TESTED: "+format, args...)
}

// need ends the test unless it runs as root and finds these programs, and those of every machine.
func need(t *testing.T, programs ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		lacks(t, "only root can make the namespaces in which packages are installed")
	}
	for _, program := range append(programs, "nsenter", "pivot_root", "setpriv", "ip") {
		if _, err := exec.LookPath(program); err != nil {
			lacks(t, "%s is missing: .ci/install names its package", program)
		}
	}
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(found) == 0 {
		lacks(t, "Debian's package postgresql is missing")
	}
}

// startMachine returns a machine that has the directory packages at /mnt, and any shared one at /dev/shared.
func startMachine(t *testing.T, packages string, shared ...string) *machine {
	t.Helper()
	return bootMachine(t, packages, "echo booted; read -r _ || true", syscall.SysProcAttr{}, shared...)
}

// bootMachine is startMachine with a first process that goes on with the script then, and has attr.
// The script has to print "booted", and to end when its input does.
func bootMachine(t *testing.T, packages, then string, attr syscall.SysProcAttr, shared ...string) *machine {
	t.Helper()
	first := exec.Command("bash", "-c", boot+then, "boot", t.TempDir(), packages)
	first.Args = append(first.Args, shared...)
	first.Env = []string{path}
	attr.Cloneflags |= syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC
	first.SysProcAttr = &attr

	// The first process ends when its input does, so also when the test's process is killed.
	input, err := first.StdinPipe()
	must(t, err)
	p, err := watch(t, first)
	if err != nil {
		lacks(t, "the kernel gives no namespaces: %v", err)
	}
	t.Cleanup(func() {
		_ = input.Close()
		<-p.ended
	})

	if !p.comesToSay("booted") {
		lacks(t, "no overlay of this machine can be mounted: %s", p.output())
	}
	return &machine{t: t, pid: first.Process.Pid}
}

// command returns what runs a script on the machine, in the home directory of user. Root works in
// /mnt. The script gets nothing of the test's environment.
func (m *machine) command(ctx context.Context, user, script string) *exec.Cmd {
	enter := `export HOME=~` + user + `; cd; `
	if user == "root" {
		enter += "cd /mnt; "
	}
	cmd := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(m.pid), "--mount", "--pid", "--net", "--ipc",
		"setpriv", "--reuid", user, "--regid", user, "--init-groups", "bash", "-euo", "pipefail", "-c", enter+script)
	cmd.Env = []string{path}
	cmd.WaitDelay = time.Second
	return cmd
}

// try runs a script as user, and returns all that it has printed.
func (m *machine) try(user, script string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	out, err := m.command(ctx, user, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// run is try for a script that has to succeed, and to print each of wanted.
func (m *machine) run(user, script string, wanted ...string) string {
	m.t.Helper()
	out, err := m.try(user, script)
	must(m.t, err)
	for _, want := range wanted {
		if !strings.Contains(out, want) {
			m.t.Fatalf("%s does not print %q:\n%s", script, want, out)
		}
	}
	return out
}

// start runs a script as user, and does not wait for its end.
func (m *machine) start(user, script string) *process {
	m.t.Helper()
	p, err := watch(m.t, m.command(context.Background(), user, script))
	must(m.t, err)
	return p
}

// A process runs beside the test.
type process struct {
	t     *testing.T
	log   string
	ended chan struct{}
	err   error // is read after ended
}

// watch starts a command whose output goes to a file.
func watch(t *testing.T, cmd *exec.Cmd) (*process, error) {
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	must(t, err)
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p := &process{t: t, log: log.Name(), ended: make(chan struct{})}
	go func() { // ends with the machine at the latest
		p.err = cmd.Wait()
		close(p.ended)
	}()
	return p, nil
}

func (p *process) output() string {
	text, err := os.ReadFile(p.log)
	must(p.t, err)
	return string(text)
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// comesToSay returns true if the process prints text before it ends, and within patience.
func (p *process) comesToSay(text string) bool {
	testwait.Poll(patience, 20*time.Millisecond, func() bool {
		return p.hasEnded() || strings.Contains(p.output(), text)
	})
	return strings.Contains(p.output(), text)
}

// await ends the test unless the process comes to say text.
func (p *process) await(text string) {
	p.t.Helper()
	if !p.comesToSay(text) {
		p.t.Fatalf("the process does not say %q:\n%s", text, p.output())
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
