//go:build e2e && linux

package container

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// toolsVariable has the directory of the tools. It is set only inside the namespaces.
const toolsVariable = "VARVE_TOOLS_IN_NAMESPACES"

// TestMain has three parts to play. It makes the namespaces, runs the tests in them, and stands
// between the engine and runc.
func TestMain(m *testing.M) {
	var err error
	switch {
	case filepath.Base(os.Args[0]) == "runc":
		err = lendAndRun(os.Args[1:])
	case os.Getenv(toolsVariable) == "" && os.Geteuid() == 0 && isAll():
		err = runInNamespaces()
	default:
		testcluster.Main(m)
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// isAll is testenv.IsAll before the tests have begun.
func isAll() bool {
	flag.Parse()
	return testenv.IsAll()
}

// tool returns the path of something that tools.sh has got.
func tool(path string) string { return filepath.Join(os.Getenv(toolsVariable), path) }

// runInNamespaces runs this program again with a network, mounts and process ids of its own. When
// it ends, the kernel ends every process that it has started.
func runInNamespaces() error {
	where, err := exec.Command("../../testdata/containers/tools.sh", "where").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, where)
	}
	tools := strings.TrimSpace(string(where))

	// The Dockerfile downloads the modules. Without a network they have to be in the cache.
	if out, err := exec.Command("go", "mod", "download").CombinedOutput(); err != nil {
		return fmt.Errorf("go mod download: %w: %s", err, out)
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}

	// tini is the first process there, and collects the processes that the engine leaves behind.
	args := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child",
		filepath.Join(tools, "debian/usr/bin/tini-static"), "--", self}
	cmd := exec.Command("unshare", append(args, os.Args[1:]...)...)
	cmd.Env = append(os.Environ(), toolsVariable+"="+tools)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}
