package dev

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"testing"

	"github.com/spf13/cobra"

	"varve/internal/cli/output"
	"varve/internal/cli/pgserver"
	"varve/internal/test/testenv"
)

// A lone broker rebuilds a lost disk as an unclean leader. Where there were several, it does not:
// the others may have acknowledged records since it stopped.
func TestOnlyABrokerThatWasAlwaysAloneLeadsUncleanly(t *testing.T) {
	t.Parallel()
	o := devOptions{data: t.TempDir(), listen: "127.0.0.1:0", http: "127.0.0.1:0"}
	unclean := func() string {
		return o.loneSettings("postgres://", slog.New(slog.DiscardHandler))["unclean.leader.election.enable"]
	}
	if got := unclean(); got != "true" {
		t.Errorf("a new directory: %q", got)
	}
	if err := os.MkdirAll(o.brokerDir(2), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := unclean(); got != "" {
		t.Errorf("after --brokers 2: %q", got)
	}
}

// Nobody starts the Postgres of varve dev again, so the brokers do not wait for it.
func TestDevEndsWithItsPostgres(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg, err := pgserver.Start(t.Context(), pgserver.Options{Dir: t.TempDir(), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pg.Stop() }()
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	why := endWithPostgres(cmd, pg, &err)
	why()
	if err != nil || cmd.Context().Err() != nil {
		t.Fatalf("Postgres runs: %v, %v", err, cmd.Context().Err())
	}

	if err := pg.Crash(); err != nil {
		t.Fatal(err)
	}
	<-cmd.Context().Done()
	why()
	if err == nil {
		t.Error("the command does not say why it ends")
	}
}

// idle ends a script of startScript.
const idle = "echo; while :; do sleep 0.01; done"

// startScript runs a shell script in place of a broker, and sends id to ends when it has ended.
func startScript(t *testing.T, id int, script string, ends chan<- int) *child {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	_, _ = out.Read(make([]byte, 1)) // it listens to signals now

	b := &child{id: id, process: cmd.Process, ended: make(chan struct{})}
	go func() {
		b.err = cmd.Wait()
		ends <- id
		close(b.ended)
	}()
	return b
}

// The first broker of several is the one that varve dev goes on with when it is alone. So it has to
// be the last one to end: it is in sync then, and leads.
func TestTheFirstBrokerEndsLast(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	ends := make(chan int, 3)
	const slow = "trap 'sleep 0.2; exit 0' TERM; " + idle
	all := []*child{startScript(t, 1, idle, ends), startScript(t, 2, slow, ends), startScript(t, 3, slow, ends)}
	if err := stopCluster(all, nil, slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
	first := <-ends
	second := <-ends
	if first == 1 || second == 1 {
		t.Error("the first broker did not wait for the others")
	}
}

// Brokers have process groups of their own, so no Ctrl-C reaches them by itself.
func TestAHurriedStopReportsTheExitStatus(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	// A shell cannot trap a signal that its parent ignores, as background jobs do.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	waiting := startScript(t, 1, "trap '' TERM; trap 'trap \"\" INT; exit 3' INT; "+idle, make(chan int, 1))
	stop()

	hurry := make(chan struct{})
	close(hurry)
	err := stopCluster([]*child{waiting}, hurry, slog.New(slog.DiscardHandler))
	if exit := (*output.ExitError)(nil); !errors.As(err, &exit) || exit.Code != 3 {
		t.Errorf("%v, want exit status 3", err)
	}
}
