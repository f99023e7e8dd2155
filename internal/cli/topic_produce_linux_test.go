package cli_test

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcli"
)

// TestProduceShowsItsProgress: a terminal shows the count and the rate while no results run over
// it, and the line is empty at the end.
func TestProduceShowsItsProgress(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Create(t, "lines", "-p", "1")
	progress := regexp.MustCompile(`\([1-9]\d*(/-)?, \d+ records/`)

	// The meter draws only from time to time, so the input goes on until it is seen.
	shownUntil := func(seen *regexp.Regexp, args ...string) string {
		terminal, screen := testcli.OpenTerminal(t)
		ctx, cancel := context.WithTimeout(t.Context(), processTime)
		defer cancel()
		in, lines := io.Pipe()
		defer in.Close()
		go func() {
			for err := error(nil); err == nil; time.Sleep(5 * time.Millisecond) { // a flood would keep a core busy
				_, err = io.WriteString(lines, "line\n")
			}
		}()

		ended := make(chan error, 1)
		go func() {
			ended <- testcli.Execute(ctx, t, in, terminal, terminal, words("topic produce lines --brokers "+c.Addr,
				args...)...)
			_ = terminal.Close() // this ends the reading of the screen
		}()
		var shown []byte
		for part := make([]byte, 4096); !seen.Match(shown); {
			n, err := screen.Read(part)
			shown = append(shown, part[:n]...)
			if err != nil {
				t.Fatalf("%v, and the terminal shows %q", <-ended, shown)
			}
		}

		_ = lines.Close()
		rest, _ := io.ReadAll(screen) // it ends with an error
		if err := <-ended; err != nil {
			t.Error(err)
		}
		return string(shown) + string(rest)
	}

	if shown := shownUntil(progress, "-o", ""); !regexp.MustCompile(`\r +\r$`).MatchString(shown) {
		t.Errorf("the meter stays on the terminal: %q", shown)
	}
	if shown := shownUntil(regexp.MustCompile("Produced to partition 0")); strings.Contains(shown, "records/") {
		t.Error("the meter is drawn between the results")
	}
}
