package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"varve/internal/test/testpg"
)

// openTerminal returns a new terminal, and the screen on which its output can be read.
func openTerminal(t *testing.T) (terminal, screen *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this machine has no terminals:", err)
	}
	t.Cleanup(func() { _ = screen.Close() })
	if err := unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}

	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return terminal, screen
}

// TestVerifyShowsItsProgress: at its pace, the command takes a moment for four segments. A terminal
// shows how far it has come.
func TestVerifyShowsItsProgress(t *testing.T) {
	terminal, screen := openTerminal(t)
	url := testpg.URL(t)
	bucket := "file://" + t.TempDir()
	_, addr, _ := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": url,
		"varve.bucket.url": bucket, "remote.log.manager.task.interval.ms": "100", "log.segment.bytes": "1048576"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.AllowAutoTopicCreation(), soonAgain,
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 5 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(large(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, 4)

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	verify := exec.CommandContext(t.Context(), self, "tier", "verify", "--url", url, "--max-rate", "2")
	verify.Env = append(os.Environ(), asProgram+"=1", "VARVE_BUCKET_URL="+bucket)
	verify.Stderr = terminal
	if err := verify.Start(); err != nil {
		t.Fatal(err)
	}

	// Reading ends with an error when the command has closed the terminal, too.
	_ = terminal.Close()
	shown, _ := io.ReadAll(screen)
	if err := verify.Wait(); err != nil || !regexp.MustCompile(` [1-9]\d%`).Match(shown) {
		t.Errorf("%v, and the terminal shows %q", err, shown)
	}
}
