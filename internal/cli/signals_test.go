package cli_test

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"varve/internal/cli"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
)

// TestCtrlC: a terminal sends it to every process of the group. The broker ends in good order, and
// takes its leave of a Postgres that is still there.
func TestCtrlC(t *testing.T) {
	testcli.UseProcesses(t)
	t.Parallel()
	p := testcli.StartProgram(t, "dev", "--data", filepath.Join(t.TempDir(), "data"), "--listen", "127.0.0.1:0",
		"--http",
		"127.0.0.1:0", "--topic", "flights")
	p.Await(t, "ready ")
	check(t, syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGINT))
	if err := p.End(t); err != nil {
		t.Errorf("%v\n%s", err, p.Said())
	}
}

// TestTerminalCloses: that ends a broker as SIGTERM does, and not as a crash. A broker under nohup
// goes on.
func TestTerminalCloses(t *testing.T) {
	testcli.UseProcesses(t)
	// These tests may run under nohup themselves. A program inherits what is ignored, but nothing
	// of what is handled.
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer signal.Stop(hangUps)

	settings := map[string]string{"varve.metadata.url": "postgres://varve@" + testcli.GoneServer(t) + "/varve"}
	p := testcli.StartProgram(t, "broker", "--config", testcli.WriteBrokerConfig(t, settings))
	p.Await(t, "waiting for Postgres")
	_ = p.Cmd.Process.Signal(syscall.SIGHUP)
	if err := p.End(t); err != nil {
		t.Errorf("%v\n%s", err, p.Said())
	}

	signal.Ignore(syscall.SIGHUP) // as nohup does
	defer signal.Reset(syscall.SIGHUP)
	if slices.Contains(cli.EndSignals(), os.Signal(syscall.SIGHUP)) {
		t.Error("a broker under nohup ends with its terminal")
	}
}

// TestToldToEndWhileItStarts: a broker is told to end before each transaction of its start. It ends
// well, and nobody has to wait for the end of a session.
func TestToldToEndWhileItStarts(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	settings := map[string]string{"varve.bucket.url": "file://" + t.TempDir()}
	config := testcli.WriteBrokerConfig(t, settings)
	database := settings["varve.metadata.url"]
	for n, ready := 1, false; !ready; n++ {
		fault := testfault.New(testfault.Stalled, n)
		setenv(t, "VARVE_METADATA_URL", fault.URL(t, database))
		p := testcli.StartProgram(t, "broker", "--config", config)
		err := fault.Run(t, func(ctx context.Context) error {
			select {
			case <-p.Done:
				return p.Err
			case <-ctx.Done():
				return ctx.Err()
			}
		}, func() {
			ready = strings.Contains(p.Said(), "ready kafka=") // heartbeats are transactions, too
			p.Interrupt()
		})
		if err != nil {
			t.Fatalf("told to end before transaction %d: %v\n%s", n, err, p.Said())
		}
		checkNoSession(t, database)
	}
}

func checkNoSession(t *testing.T, url string) {
	t.Helper()
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	check(t, err)
	defer s.Close()
	now, err := s.Sessions(t.Context())
	check(t, err)
	for id, until := range now.Brokers {
		if until.After(now.Now) {
			t.Errorf("broker %d has a session for another %v", id, until.Sub(now.Now))
		}
	}
}

// TestStartBeforePostgres: a broker waits for its database, and says so.
func TestStartBeforePostgres(t *testing.T) {
	t.Parallel()
	link, database := testcli.ProxiedDatabase(t, testpg.URL(t))
	link.Cut(testcluster.Refused)
	p := testcli.StartProgram(t, "broker", "--config", testcli.WriteBrokerConfig(t,
		map[string]string{"varve.metadata.url": database}))
	p.Await(t, "waiting for Postgres")
	link.Heal()
	p.Await(t, "ready ")
	p.Stop(t)
}

// TestStartWithoutObjectStore: a broker whose object store is away serves what it has.
func TestStartWithoutObjectStore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	p, _, _ := startBroker(t, map[string]string{
		"varve.bucket.url": "minio://logs?secure=false&endpoint=" + testcli.GoneServer(t)})
	p.Await(t, "object store not reachable")
	p.Broker.StopInOutage(t)
}
