package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// beforeIfRule is the last release whose lines need not follow the rule.
const beforeIfRule = "5ea2d264"

func TestNewIfHeaders(t *testing.T) {
	testenv.CI(t) // it needs the git history
	t.Parallel()
	released, err := exec.Command("git", "-C", root, "grep", "-h", "--no-line-number", "--no-color", "-w", "if",
		beforeIfRule, "--", "*.go").Output()
	if err != nil {
		t.Fatalf("read release %s: %v: in a shallow clone, run git fetch --unshallow", beforeIfRule, err)
	}
	old := map[string]bool{}
	for line := range strings.Lines(string(released)) {
		old[strings.TrimSpace(line)] = true
	}

	for _, name := range sources(t) {
		if filepath.Ext(name) != ".go" {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}

		found, err := CheckIfHeaders(name, string(source), old)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range found {
			t.Error(f)
		}
	}
}

func TestIfHeaderRule(t *testing.T) {
	t.Parallel()
	old := map[string]bool{"if released(); x {": true}
	for header, want := range map[string]int{
		"x":                        0,
		"n := f(); x":              0,
		"err = f(); x":             0,
		"n, s.closeErr = f(); x":   0,
		"v, ok = m[k]; x":          0,
		"released(); x":            0,
		"commit(); x":              1,
		"n++; x":                   1,
		"s.end = f(); x":           1,
		"s.end, err = end, f(); x": 1,
		"x {} else if c <- 1; x":   1,
	} {
		found, err := CheckIfHeaders("x.go", "package p\nfunc f() {\n\tif "+header+" {\n\t}\n}\n", old)
		if err != nil || len(found) != want {
			t.Errorf("if %s: %v, %v; want %d findings", header, found, err, want)
		}
	}
}
