package audit

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testwait"
)

// TestFullDisk: while the disk is full the log says so once, and counts what is missing. With room
// it is written again.
func TestFullDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	l, said := start(t, path, never)
	for range 3 {
		l.Record(change("lost"))
	}
	testwait.Until(t, patience, "three lost lines", func() bool { return lost(t, l) == 3 })
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	l.Record(change("kept"))
	l.Close()

	if got := lines(t, path); len(got) != 1 || got[0].Resource != "kept" {
		t.Errorf("the file has %+v", got)
	}
	if text := said.String(); strings.Count(text, "audit log not written") != 1 ||
		!strings.Contains(text, "no space left") || !strings.Contains(text, "audit log is written again") {
		t.Errorf("the broker's log has %s", text)
	}
}

// TestNobodyWaits: when nothing takes the lines, requests go on, refusals do not crowd out changes,
// and the broker can stop.
func TestNobodyWaits(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	l, _ := start(t, fmt.Sprintf("/proc/self/fd/%d", writer.Fd()), never)

	// A pipe holds some hundred lines.
	for i := range 2 * queued {
		l.Record(change(fmt.Sprint(i)))
	}
	if lost(t, l) == 0 {
		t.Error("more lines than there is room for, and none is lost")
	}
	for i := range 2 * queued {
		l.Record(refusal("client", fmt.Sprint(i)))
	}
	if len(l.changes) < queued/2 { // the pipe took some
		t.Errorf("%d changes wait, of %d", len(l.changes), queued)
	}
	l.Close()

	// The writer comes to its end when somebody reads.
	go io.Copy(io.Discard, reader) // until the test closes the pipe
	<-l.stopped
}
