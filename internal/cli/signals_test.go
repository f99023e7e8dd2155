package cli

import (
	"context"
	"errors"
	"flag"
	"net"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/internal/broker"
	"varve/internal/cli/dev"
	"varve/internal/logging"
	"varve/internal/test/testpg"
	"varve/metadata/postgres"
	"varve/tiering"
	"varve/tiering/file"
)

var moments = flag.Int("moments", 6, "at how many moments of its start TestToldToEndWhileItStarts ends a broker")

// brokerArguments configures a broker of its own directory.
func brokerArguments(t *testing.T, dir, url string) []string {
	t.Helper()
	config := filepath.Join(dir, "varve.properties")
	err := dev.WriteProperties(config, map[string]string{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0",
		"varve.http.listen": "127.0.0.1:0",
		"log.dirs":          filepath.Join(dir, "log"), "varve.metadata.url": url, "varve.bucket.url": "file://" +
			filepath.Join(dir, "bucket")})
	if err != nil {
		t.Fatal(err)
	}
	return []string{"broker", "--config", config}
}

// TestCtrlC: a terminal sends it to every process of the group. The broker ends in good order, and
// takes its leave of a Postgres that is still there.
func TestCtrlC(t *testing.T) {
	useProcesses(t)
	p := startProgram(t, "dev", "--data", filepath.Join(t.TempDir(), "data"), "--listen", "127.0.0.1:0", "--http",
		"127.0.0.1:0", "--topic", "flights")
	p.await(t, "ready ")
	if err := syscall.Kill(-p.cmd.Process.Pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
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

	p := startProgram(t, brokerArguments(t, t.TempDir(), "postgres://varve@"+goneServer(t)+"/varve")...)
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

// TestToldToEndWhileItStarts: at whatever moment SIGTERM comes, the exit status is 0, and nobody
// has to wait for the end of a session.
func TestToldToEndWhileItStarts(t *testing.T) {
	useProcesses(t)
	url := testpg.EmptyURL(t)
	args := brokerArguments(t, t.TempDir(), url)
	began := time.Now()
	p := startProgram(t, args...)
	p.await(t, "ready ")
	whole := time.Since(began)
	for i := range *moments + 1 {
		if i > 0 {
			p = startProgram(t, args...)
			<-time.After(whole * time.Duration(i) / time.Duration(*moments))
		}
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		err := p.end(t)
		if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() && p.said() == "" {
			continue // it had not come so far as to listen to signals
		}
		if err != nil {
			t.Errorf("told to end after %d/%d of a start: %v\n%s", i, *moments, err, p.said())
		}
		checkNoSession(t, url)
	}
}

func checkNoSession(t *testing.T, url string) {
	t.Helper()
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	now, err := s.Sessions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id, until := range now.Brokers {
		if until.After(now.Now) {
			t.Errorf("broker %d has a session for another %v", id, until.Sub(now.Now))
		}
	}
}

// TestStartBeforePostgres: a broker waits for its database, and says so. What waiting does not mend
// ends it.
func TestStartBeforePostgres(t *testing.T) {
	useProcesses(t)
	pg := testpg.Server(t)
	pg.Stop()
	p := startProgram(t, brokerArguments(t, t.TempDir(), pg.URL())...)
	p.await(t, "waiting for Postgres")
	pg.Start()
	p.await(t, "ready ")
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if err := p.end(t); err != nil {
		t.Errorf("%v\n%s", err, p.said())
	}
	wrong := startProgram(t, brokerArguments(t, t.TempDir(), strings.Replace(pg.URL(), "varve:", "varve:x", 1))...)
	if err := wrong.end(t); err == nil || !strings.Contains(wrong.said(), "password authentication failed") {
		t.Errorf("%v\n%s", err, wrong.said())
	}
}

// TestStartWithoutObjectStore: a broker whose object store is away serves what it has, and goes on
// with the store when that is back.
func TestStartWithoutObjectStore(t *testing.T) {
	useProcesses(t)
	args := brokerArguments(t, t.TempDir(), testpg.URL(t))
	t.Setenv("VARVE_BUCKET_URL", "minio://logs?secure=false&endpoint="+goneServer(t))
	t.Setenv("MINIO_ROOT_USER", "nobody")
	t.Setenv("MINIO_ROOT_PASSWORD", "nothing")
	p := startProgram(t, args...)
	p.await(t, "ready ")
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if err := p.end(t); err != nil || !strings.Contains(p.said(), "object store not reachable") {
		t.Errorf("%v\n%s", err, p.said())
	}

	// The bucket that a broker gets while the store is away works once the store is back.
	directory := &url.URL{Scheme: "file", Path: t.TempDir()}
	away := true
	b, err := broker.OpenSoon(t.Context(), logging.NewStderr(), func(ctx context.Context) (tiering.Bucket, error) {
		if away {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return file.Open(ctx, directory)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Delete(t.Context(), []string{"a"}); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
	away = false
	if err := b.Delete(t.Context(), []string{"a"}); err != nil {
		t.Error(err)
	}
}
