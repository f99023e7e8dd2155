package cli_test

import (
	"errors"
	"io"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/output"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// onTerminal runs a command at a terminal on which somebody has typed, and returns the screen.
func onTerminal(t *testing.T, typed string, args ...string) (string, error) {
	t.Helper()
	terminal, screen := testcli.OpenTerminal(t)
	_, err := screen.WriteString(typed)
	check(t, err)
	ended := make(chan error, 1)
	go func() {
		ended <- testcli.Execute(t.Context(), t, terminal, terminal, terminal, args...)
		_ = terminal.Close()
	}()
	shown, _ := io.ReadAll(screen) // it ends with an error
	return string(shown), <-ended
}

// TestRecordsAreEscapedAlike: by log dump and topic consume, and only on a terminal.
func TestRecordsAreEscapedAlike(t *testing.T) {
	t.Parallel()
	const text = "می\u200cخواهم 👩\u200d💻\u00a0\u3000"
	_, addr, dir := startBroker(t, nil)
	mustSay(t, "OK", words("topic create odd -p 1 --brokers", addr)...)
	mustProduce(t, newClient(t, addr, kgo.DefaultProduceTopic("odd")), text+"\x1b[2J")
	segments, err := filepath.Glob(filepath.Join(dir, "*", "00000000000000000000.log"))
	check(t, err)
	for _, args := range [][]string{words("log dump --print-data-log", segments...),
		words("topic consume odd -n 1 -f text --brokers", addr)} {
		mustSay(t, text+"\x1b[2J", args...)
		if shown, err := onTerminal(t, "", args...); err != nil || !strings.Contains(shown, text+`\x1b[2J`) {
			t.Errorf("%s: %v, %q", args, err, shown)
		}
	}
}

// TestElections: the preferred replica leads again, and one that is out of sync only after a yes.
func TestElections(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	settings := map[string]string{"varve.metadata.url": testpg.Server(t).URL(),
		"auto.leader.rebalance.enable": testcli.Off("the command elects")}
	first, addr, dir := startBroker(t, maps.Clone(settings))
	setenv(t, "VARVE_BROKERS", addr)
	mustSay(t, "OK", words("topic create t -p 1")...)
	settings["node.id"] = "2"
	second, other, _ := startBroker(t, settings)
	testcli.AwaitOutput(t, "node.id [2] STATIC_BROKER_CONFIG 2\n", "cluster config get node.id")
	_, err := kadm.NewClient(newClient(t, addr)).AlterPartitionAssignments(t.Context(),
		kadm.AlterPartitionAssignmentsReq{"t": {0: {2, 1}}})
	check(t, err)

	const list, elect = "cluster partitions list ", "cluster partitions elect "
	mustRefuse(t, "topics or --all", words(elect+"--unclean")...)
	testcli.AwaitOutput(t, "t-0 OK", elect+"--all")
	testcli.AwaitOutput(t, "t 0 2 [2 1]", list)
	mustSay(t, "none of these", words(elect+"t")...)

	first.Stop(t)
	testcli.AwaitOutput(t, "t 0 2 [2 1] [2]", list+"--brokers "+other)
	second.Stop(t)
	_, addr = testcli.StartConfigured(t, testcli.ConfigOf(dir))
	setenv(t, "VARVE_BROKERS", addr)
	testcli.AwaitOutput(t, "t 0 -1 ", list)
	mustSay(t, "t 1 2 - -\n", words("topic list -d")...)
	mustRefuse(t, "PREFERRED_LEADER_NOT_AVAILABLE", words(elect+"t")...)
	mustSay(t, "removes an unknown number of records of t-0", words(elect+"t --unclean --dry-run")...)
	if shown, err := onTerminal(t, "n\n", words(elect+"t --unclean")...); !errors.Is(err, output.ErrDeclined) {
		t.Fatal(shown, err)
	}
	mustSay(t, "t 0 -1 ", words(list)...)
	status, _ := runVarve(t, "cluster", "status") // it fails without a leader
	_, err = onTerminal(t, "y\n", testcli.Advice(t, status, elect)...)
	check(t, err)
	testcli.AwaitOutput(t, "t 0 1 ", list)
}
