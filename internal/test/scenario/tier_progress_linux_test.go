package scenario

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// TestVerifyShowsItsProgress: at its pace, the command takes a moment for four segments. A terminal
// shows how far it has come.
func TestVerifyShowsItsProgress(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	terminal, screen := testcli.OpenTerminal(t)
	c := startTiered(t)
	c.create(smallSegments)
	c.fill(large, 0, 5)
	awaitTiered(t, c.client, 4)

	self, err := os.Executable()
	check(t, err)
	verify := exec.CommandContext(t.Context(), self, "tier", "verify", "--config", c.config, "--max-rate", "2")
	verify.Env = append(os.Environ(), testcli.AsProgram+"=1")
	verify.Stderr = terminal
	check(t, verify.Start())

	// Reading ends with an error when the command has closed the terminal, too.
	_ = terminal.Close()
	shown, _ := io.ReadAll(screen)
	if err := verify.Wait(); err != nil || !regexp.MustCompile(` [1-9]\d%`).Match(shown) {
		t.Errorf("%v, and the terminal shows %q", err, shown)
	}
}
