//go:build e2e

package tables

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const timeout = 2 * time.Minute

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

func engines() []string {
	if testenv.IsAll() {
		return []string{"duckdb", "pyiceberg", "spark", "clickhouse"}
	}
	return []string{"duckdb", "pyiceberg"}
}

// A shell runs commands and engines with one user's environment.
type shell struct {
	t        *testing.T
	ctx      context.Context
	env      []string
	password string
}

func newShell(t *testing.T, env ...string) shell {
	ctx, cancel := context.WithTimeout(t.Context(), 10*timeout)
	t.Cleanup(cancel)
	return shell{t: t, ctx: ctx, env: append(env, "VARVE_PROFILES_FILE="+filepath.Join(t.TempDir(), "profiles.yaml"),
		"AWS_EC2_METADATA_DISABLED=true")}
}

func (s shell) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shell) run(input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*timeout)
	defer cancel()
	var log strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Dir, cmd.WaitDelay = append(os.Environ(), s.env...), s.t.TempDir(), timeout
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &log
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s%s", args, err, out, &log)
	}
	return string(out), nil
}

func (s shell) varve(args ...string) string {
	s.t.Helper()
	out, err := s.run("", testcluster.Binary(s.t), args...)
	s.must(err)
	return out
}

func clientsScript(t *testing.T) string {
	return filepath.Join(testcluster.Root(t), "testdata", "clients", "clients.sh")
}

// query returns all rows of the tables, from an engine that has only what varve table connect prints.
func (s shell) query(engine string, tables ...string) (rows map[string][]row, err error) {
	setup := strings.ReplaceAll(s.varve("table", "connect", engine), "<password>", s.password)
	return s.queryWith(engine, setup, tables...)
}

func (s shell) queryWith(engine, setup string, tables ...string) (rows map[string][]row, err error) {
	output := filepath.Join(s.t.TempDir(), "rows.json")
	args := append([]string{"table", engine, "/dev/stdin", output}, tables...)
	if _, err := s.run(setup, clientsScript(s.t), args...); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(output)
	s.must(err)
	err = json.Unmarshal(text, &rows)
	return rows, err
}
