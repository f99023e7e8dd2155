package cli

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
)

// TestCtrlC: a terminal sends it to every process of the group. The broker ends in good order, and
// takes its leave of a Postgres that is still there.
func TestCtrlC(t *testing.T) {
	useProcesses(t)
	t.Parallel()
	p := startProgram(t, "dev", "--data", filepath.Join(t.TempDir(), "data"), "--listen", "127.0.0.1:0", "--http",
		"127.0.0.1:0", "--topic", "flights")
	p.await(t, "ready ")
	check(t, syscall.Kill(-p.cmd.Process.Pid, syscall.SIGINT))
	if err := p.end(t); err != nil {
		t.Errorf("%v\n%s", err, p.said())
	}
}

// TestTerminalCloses: that ends a broker as SIGTERM does, and not as a crash. A broker under nohup
// goes on.
func TestTerminalCloses(t *testing.T) {
	useProcesses(t)
	// These tests may run under nohup themselves. A program inherits what is ignored, but nothing
	// of what is handled.
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	defer signal.Stop(hangUps)

	settings := map[string]string{"varve.metadata.url": "postgres://varve@" + goneServer(t) + "/varve"}
	p := startProgram(t, "broker", "--config", writeBrokerConfig(t, settings))
	p.await(t, "waiting for Postgres")
	_ = p.cmd.Process.Signal(syscall.SIGHUP)
	if err := p.end(t); err != nil {
		t.Errorf("%v\n%s", err, p.said())
	}

	signal.Ignore(syscall.SIGHUP) // as nohup does
	defer signal.Reset(syscall.SIGHUP)
	if slices.Contains(endSignals(), os.Signal(syscall.SIGHUP)) {
		t.Error("a broker under nohup ends with its terminal")
	}
}

// TestToldToEndWhileItStarts: a broker is told to end before each transaction of its start. It ends
// well, and nobody has to wait for the end of a session.
func TestToldToEndWhileItStarts(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	settings := map[string]string{"varve.bucket.url": "file://" + t.TempDir()}
	config := writeBrokerConfig(t, settings)
	database := settings["varve.metadata.url"]
	for n, ready := 1, false; !ready; n++ {
		fault := testfault.New(testfault.Stalled, n)
		setenv(t, "VARVE_METADATA_URL", fault.URL(t, database))
		p := startProgram(t, "broker", "--config", config)
		err := fault.Run(t, func(ctx context.Context) error {
			select {
			case <-p.done:
				return p.err
			case <-ctx.Done():
				return ctx.Err()
			}
		}, func() {
			ready = strings.Contains(p.said(), "ready kafka=") // heartbeats are transactions, too
			p.interrupt()
		})
		if err != nil {
			t.Fatalf("told to end before transaction %d: %v\n%s", n, err, p.said())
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
	link, database := proxiedDatabase(t, testpg.URL(t))
	link.Cut(testcluster.Refused)
	p := startProgram(t, "broker", "--config", writeBrokerConfig(t, map[string]string{"varve.metadata.url": database}))
	p.await(t, "waiting for Postgres")
	link.Heal()
	p.await(t, "ready ")
	p.stop(t)
}

// TestStartWithoutObjectStore: a broker whose object store is away serves what it has.
func TestStartWithoutObjectStore(t *testing.T) {
	t.Parallel()
	p, _, _ := startBroker(t, map[string]string{
		"varve.bucket.url": "minio://logs?secure=false&endpoint=" + goneServer(t)})
	p.await(t, "object store not reachable")
	p.stop(t)
}
