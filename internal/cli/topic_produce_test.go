package cli_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"varve/internal/cli/topic"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestProduceEndsEarly: who presses Ctrl-C, or has no broker any more, learns that records are
// missing, and what else went wrong. Old timestamps and large records are no failures.
func TestProduceEndsEarly(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	link := testcluster.StartProxy(t, "")
	_, addr, _ := startBroker(t, map[string]string{"advertised.listeners": "PLAINTEXT://" + link.Addr()})
	link.Forward(addr)
	c := &testcli.CommandLine{Addr: link.Addr()}
	c.Create(t, "lines", "-p", "1", "-c", "max.message.bytes=3000000")

	out, err := c.Run(t, "1700000000000 "+strings.Repeat("x", 2_000_000), "topic", "produce", "lines", "-f", `%d %v\n`,
		"--max-message-bytes", "3000000", "-o", "%o")
	if err != nil || out != "0" {
		t.Errorf("a large record of long ago: %v, %q", err, out)
	}

	// In each case, the input goes on after what is typed.
	freeze := func() { link.Cut(testcluster.Silent) }
	failsToPrint := errors.New("the disk is full")
	for _, how := range []struct {
		name    string
		args    []string
		printed func(interrupt func()) error // is called with the first record that was written
		want    string
	}{
		{"Ctrl-C", nil, func(interrupt func()) error { interrupt(); return nil }, topic.ErrInterrupted.Error()},
		{"Ctrl-C, and a failure", nil, func(interrupt func()) error { interrupt(); return failsToPrint },
			failsToPrint.Error()},
		{"a broker that hangs", []string{"--delivery-timeout", "100ms"}, func(func()) error { freeze(); return nil },
			"the brokers have not taken a record within 100ms"},
		{"Ctrl-C, and a broker that hangs", nil, func(interrupt func()) error { freeze(); interrupt(); return nil },
			topic.ErrInterrupted.Error()},
	} {
		in, typed := io.Pipe()
		ctx, interrupt := context.WithCancel(t.Context())
		printed := failingWriter(func() error { return how.printed(interrupt) })
		go func() {
			for { // until the command has ended
				if _, err := io.WriteString(typed, "line\n"); err != nil {
					return
				}
			}
		}()
		err := testcli.Execute(ctx, t, in, printed, nil, words("topic produce lines --brokers "+c.Addr, how.args...)...)
		if err == nil || !strings.HasPrefix(err.Error(), how.want+". ") {
			t.Errorf("%s: %v, want %s", how.name, err, how.want)
		}
		interrupt()
		in.Close()
		link.Heal()
	}
}

// A failingWriter says for each write whether it fails.
type failingWriter func() error

func (f failingWriter) Write(text []byte) (int, error) { return len(text), f() }
