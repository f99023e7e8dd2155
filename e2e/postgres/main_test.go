//go:build e2e

package postgres

import (
	"errors"
	"os/exec"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// wait bounds what should take a moment.
const wait = 60 * time.Second

// varve runs a command of the binary and returns its exit status and what it printed.
func varve(t *testing.T, args ...string) (status int, printed string) {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), testcluster.Binary(t), args...).CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	if exit != nil {
		status = exit.ExitCode()
	}
	return status, string(text)
}
