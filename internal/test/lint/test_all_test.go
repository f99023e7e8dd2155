package lint

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// A scriptRepository is a small repository with .ci/test-all, whose make only prints its arguments. It interrupts
// the script at the target $INTERRUPT, and fails at $FAIL.
type scriptRepository struct {
	t   *testing.T
	dir string
}

func newScriptRepository(t *testing.T) scriptRepository {
	t.Helper()
	script, err := os.ReadFile(filepath.Join(root, ".ci", "test-all"))
	if err != nil {
		t.Fatal(err)
	}

	r := scriptRepository{t, t.TempDir()}
	r.write(".ci/test-all", string(script))
	r.write(".gitignore", "/bin/\n")
	r.write("go.mod", "module varve\n")
	r.write("cmd/varve/main.go", "package main\nimport _ \"varve/console\"\n")
	r.write("console/console.go", "package console\n")
	r.write("bench/main.go", "package main\n")
	r.write("internal/store/db/db_test.go", "package db\nimport _ \"varve/internal/test/testpg\"\n")
	r.write("internal/test/testpg/testpg.go", "package testpg\n")
	r.write("e2e/cluster/x_test.go", "package cluster\nfunc TestA(\nfunc TestB(\nfunc TestC(\nfunc TestD(\n")
	r.write("bin/functions",
		`make() { echo "make $*"; [[ $1 != "${INTERRUPT:-}" ]] || kill $$; [[ $1 != "${FAIL:-}" ]]; }`)
	r.run(0, "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test")
	return r
}

func (r scriptRepository) write(name, text string) {
	r.t.Helper()
	path := filepath.Join(r.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		r.t.Fatal(err)
	}
}

// run wants a command line to end with status, and returns the calls of make.
func (r scriptRepository) run(status int, line string) (calls string) {
	r.t.Helper()
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "BASH_ENV=bin/functions", "GOCACHE=" + filepath.Join(r.dir, "bin"),
		"GOPATH=" + filepath.Join(r.dir, "bin")}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != status {
		r.t.Fatalf("%s: %v, want status %d\n%s", line, err, status, out)
	}

	for printed := range strings.Lines(string(out)) {
		if call, ok := strings.CutPrefix(printed, "make "); ok {
			calls += call
		}
	}
	return calls
}

func TestTestAllContinues(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newScriptRepository(t)
	const all = "-k lint\ntest-sql\ntest-bench\n"
	for _, step := range []struct {
		before string
		status int
		want   string
	}{
		{"INTERRUPT=test-sql", 130, "-k lint\ntest-sql\n"},
		{"FAIL=test-sql", 1, "test-sql\ntest-bench\n"},
		{"", 0, "test-sql\n"},
		{"", 0, ""},
		{"touch untracked.go;", 0, all},
		{"echo package cluster >e2e/cluster/y_test.go;", 0, "-k lint\n"},
		{"echo >>internal/store/db/db_test.go;", 0, "-k lint\ntest-sql\n"},
		{"echo >>internal/test/testpg/testpg.go;", 0, "-k lint\ntest-sql\n"},
		{"mkdir console/static; touch console/static/page.css;", 0, "-k lint\ntest-bench\n"},
		{"touch e2e/cluster/differences.txt;", 0, "-k lint\n"},
		{"mkdir testdata; touch testdata/differences.txt;", 0, all},
		{"touch CHANGELOG.md;", 0, ""},
		{"touch .ci/run;", 0, "-k lint\n"},
		{"mkdir docs; touch docs/postgres.md;", 0, "-k lint\n"},
		{"echo '// docs/postgres.md' >>internal/store/db/db_test.go;", 0, "-k lint\ntest-sql\n"},
		{"echo >>docs/postgres.md;", 0, "-k lint\ntest-sql\n"},
		{"perl -pi -e 's/echo 3 ;;/echo 4 ;;/' .ci/test-all;", 0, ""},
		{"perl -pi -e 's/lint. make -k lint/$& && true/' .ci/test-all;", 0, all},
		{"VARVE_TEST_SEED=2", 0, all},
	} {
		if got := r.run(step.status, step.before+" bash .ci/test-all lint sql bench"); got != step.want {
			t.Fatalf("with %q it ran\n%swant\n%s", step.before, got, step.want)
		}
	}
	r.run(2, "bash .ci/test-all unknown")
}

func TestShardsHaveEveryTestOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	calls := newScriptRepository(t).run(0, `bash .ci/test-all $(bash .ci/test-all --list | grep -o '^e2e-[^ ]*')`)
	for _, letter := range "ABCD" {
		if n := strings.Count(calls, fmt.Sprintf("Test%c", letter)); n != 1 {
			t.Errorf("Test%c runs %d times:\n%s", letter, n, calls)
		}
	}
}
