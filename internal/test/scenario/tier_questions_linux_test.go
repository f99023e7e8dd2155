package scenario

import (
	"errors"
	"io"
	"strings"
	"testing"

	"varve/internal/cli/output"
	"varve/internal/test/testcli"
)

// answerOnTerminal runs a command at a terminal on which somebody has typed an answer, and returns the screen.
func answerOnTerminal(t *testing.T, answer string, args ...string) (string, error) {
	t.Helper()
	terminal, screen := testcli.OpenTerminal(t)
	_, err := screen.WriteString(answer + "\n")
	check(t, err)

	ended := make(chan error, 1)
	go func() {
		ended <- testcli.Execute(t.Context(), t, terminal, terminal, terminal, args...)
		_ = terminal.Close()
	}()
	shown, _ := io.ReadAll(screen) // it ends with an error
	return string(shown), <-ended
}

func TestAcceptancesShowTheirPlanAndAsk(t *testing.T) {
	t.Parallel()
	r := startAPIRig(t, nil)
	r.fill("wages", 1, threeRecords()...)
	im, err := r.store.Snapshot(t.Context())
	check(t, err)
	p := im.ByName["wages"].Partitions[0]
	check(t, r.store.RecordShortLog(t.Context(), p.TopicPartition, p.Leader, p.LeaderEpoch, 3, 5, nil))
	_, err = r.store.HoldObjects(t.Context(), nil)
	check(t, err)

	for command, removal := range map[string]string{
		"tier accept-loss --all": "removes the warning that wages-0 has or may have lost records from offset 3 on",
		"restore accept":         "removes the way to take back the restore",
	} {
		shown, err := answerOnTerminal(t, "n", r.as("admin", command)...)
		if !errors.Is(err, output.ErrDeclined) || !strings.Contains(shown, removal) {
			t.Errorf("%s after a no: %v\n%s", command, err, shown)
		}
		shown, err = answerOnTerminal(t, "y", r.as("admin", command)...)
		if err != nil || !strings.Contains(shown, removal) || !strings.Contains(shown, "is accepted") {
			t.Errorf("%s after a yes: %v\n%s", command, err, shown)
		}
	}
}
