package dev

import (
	"log/slog"
	"os"
	"os/exec"
	"testing"

	"github.com/spf13/cobra"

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

// The first broker of several is the one that varve dev goes on with when it is alone. So it has to
// be the last one to end: it is in sync then, and leads.
func TestTheFirstBrokerEndsLast(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	ends := make(chan int, 3)
	begin := func(id int, script string) *child {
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
			_ = cmd.Wait()
			ends <- id
			close(b.ended)
		}()
		return b
	}
	const ready = "echo; while :; do sleep 0.01; done"
	slow := "trap 'sleep 0.2; exit' TERM; " + ready
	if err := stopCluster([]*child{begin(1, ready), begin(2, slow), begin(3, slow)}); err != nil {
		t.Error(err)
	}
	first := <-ends
	second := <-ends
	if first == 1 || second == 1 {
		t.Error("the first broker did not wait for the others")
	}
}
