package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"varve/internal/test/testenv"
)

// openTerminal returns a new terminal, and the screen on which its output can be read.
func openTerminal(t *testing.T) (terminal, screen *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this machine has no terminals:", err)
	}
	t.Cleanup(func() { _ = screen.Close() })
	check(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	check(t, err)

	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	return terminal, screen
}

// TestVerifyShowsItsProgress: at its pace, the command takes a moment for four segments. A terminal
// shows how far it has come.
func TestVerifyShowsItsProgress(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	terminal, screen := openTerminal(t)
	c := startTiered(t)
	c.create(smallSegments)
	c.fill(large, 0, 5)
	awaitTiered(t, c.client, 4)

	self, err := os.Executable()
	check(t, err)
	verify := exec.CommandContext(t.Context(), self, "tier", "verify", "--config", c.config, "--max-rate", "2")
	verify.Env = append(os.Environ(), asProgram+"=1")
	verify.Stderr = terminal
	check(t, verify.Start())

	// Reading ends with an error when the command has closed the terminal, too.
	_ = terminal.Close()
	shown, _ := io.ReadAll(screen)
	if err := verify.Wait(); err != nil || !regexp.MustCompile(` [1-9]\d%`).Match(shown) {
		t.Errorf("%v, and the terminal shows %q", err, shown)
	}
}
