//go:build e2e && linux

package container

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/internal/test/testcluster"
)

const patience = 2 * time.Minute

// An engine is a dockerd of the test's own.
type engine struct {
	t   *testing.T
	dir string
	env []string // of the engine and its clients
}

// startEngine runs an engine until the test ends. Its sockets are in /run, which is empty and the
// test's own.
func startEngine(t *testing.T) *engine {
	t.Helper()
	if os.Getenv(toolsVariable) == "" {
		if os.Getenv("CI") != "" {
			t.Fatal("only root can run a Docker engine")
		}
		t.Skip("only root can run a Docker engine")
	}
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}

	e := &engine{t: t, dir: t.TempDir()}
	e.arrangePrograms()
	e.must("busybox", "ip", "link", "set", "lo", "up")

	// Without a slash before it, the name puts the containers' cgroups below those of this process.
	// So they keep within its limits.
	cgroup := "varve-test-" + rand.Text()
	t.Cleanup(func() { removeCgroups(cgroup) })

	// By default containerd would write to /opt, and dockerd to /etc/docker.
	write(t, e.path("containerd.toml"), `version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]`)
	write(t, e.path("daemon.json"), fmt.Sprintf(`{"deprecated-key-path": %q}`, e.path("key.json")))
	e.serve("containerd", "--config", e.path("containerd.toml"), "--root", e.path("containerd"),
		"--address", "/run/test-containerd.sock")
	e.serve("dockerd", "--config-file", e.path("daemon.json"), "--data-root", e.path("data"),
		"--pidfile", e.path("pid"), "--host", socket, "--containerd", "/run/test-containerd.sock",
		"--cgroup-parent", cgroup, "--exec-opt", "native.cgroupdriver=cgroupfs")

	testcluster.Eventually(t, patience, func() error {
		_, err := e.run("docker", "version")
		return err
	})
	return e
}

const socket = "unix:///run/test-docker.sock"

func (e *engine) path(name string) string { return filepath.Join(e.dir, name) }

// arrangePrograms makes the environment in which the unpacked programs find each other.
func (e *engine) arrangePrograms() {
	self, err := os.Executable()
	if err != nil {
		e.t.Fatal(err)
	}
	for name, target := range map[string]string{
		"bin/runc":                           self,
		"bin/varve":                          testcluster.Binary(e.t),
		"bin/iptables":                       tool("debian/usr/sbin/xtables-nft-multi"),
		".docker/cli-plugins/docker-compose": tool("conda/bin/docker-compose"),
	} {
		link(e.t, target, e.path(name))
	}

	libraries, _ := filepath.Glob(tool("debian/usr/lib/*-linux-gnu")) // the pattern is valid
	more, _ := filepath.Glob(tool("debian/lib/*-linux-gnu"))
	e.env = []string{
		"PATH=" + strings.Join([]string{e.path("bin"), tool("debian/usr/bin"), tool("debian/usr/sbin"),
			tool("debian/bin"), "/usr/sbin:/usr/bin:/sbin:/bin"}, ":"),
		"LD_LIBRARY_PATH=" + strings.Join(slices.Concat(libraries, more), ":"),
		"XTABLES_LIBDIR=" + filepath.Join(libraries[0], "xtables"),
		"HOME=" + e.dir,
		"DOCKER_HOST=" + socket,
		toolsVariable + "=" + os.Getenv(toolsVariable),
	}
}

// command returns a process in the repository's root. As in a shell, variables may stand before the
// program.
func (e *engine) command(words ...string) *exec.Cmd {
	cmd := exec.Command("env", words...)
	cmd.Env = e.env
	cmd.Dir = testcluster.Root(e.t)
	return cmd
}

// serve runs a daemon until the test ends.
func (e *engine) serve(words ...string) {
	log, err := os.Create(e.path(words[0] + ".log"))
	if err != nil {
		e.t.Fatal(err)
	}
	defer log.Close()

	cmd := e.command(words...)
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		e.t.Fatal(err)
	}

	e.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended by itself
		if err := cmd.Wait(); err != nil || e.t.Failed() {
			said, _ := e.run("tail", "-n", "20", log.Name())
			e.t.Logf("%s has ended with %v:\n%s", words[0], err, said)
		}
	})
}

// run returns what a command has printed.
func (e *engine) run(words ...string) (string, error) {
	out, err := e.command(words...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// must is run for a command that has to succeed.
func (e *engine) must(words ...string) string {
	e.t.Helper()
	out, err := e.run(words...)
	if err != nil {
		e.t.Fatal(err)
	}
	return out
}

// removeCgroups removes the empty cgroups that the engine has left under a name. No namespace takes
// them away.
func removeCgroups(name string) {
	var found []string
	_ = filepath.WalkDir("/sys/fs/cgroup", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && strings.Contains(path, name) {
			found = append(found, path)
		}
		return nil
	})
	for _, path := range slices.Backward(found) {
		_ = os.Remove(path) // one that stays does no harm
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

func link(t *testing.T, target, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
}
