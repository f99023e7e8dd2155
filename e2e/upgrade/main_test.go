//go:build e2e

package upgrade

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// wait bounds what should take a moment.
const wait = 60 * time.Second

// run runs a varve command and returns its exit code, standard output, and standard error.
func run(t *testing.T, program string, args ...string) (code int, out, said string) {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), program, args...).Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return exit.ExitCode(), string(text), string(exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	return 0, string(text), ""
}

// mustRun runs a varve command that has to succeed, and returns its standard output.
func mustRun(t *testing.T, program string, args ...string) string {
	t.Helper()
	code, out, said := run(t, program, args...)
	if code != 0 {
		t.Fatalf("%s %v: exit status %d\n%s%s", filepath.Base(program), args, code, out, said)
	}
	return out
}
