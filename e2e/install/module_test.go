//go:build e2e && linux

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// published is what the repository is in the test, on the day of its publication.
var published = module.Version{Path: "example.com/varve", Version: "v0.1.0"}

// TestGoInstallAfterPublication gives a copy of the repository an address as the manual says, and
// installs it from there.
func TestGoInstallAfterPublication(t *testing.T) {
	testenv.All(t)
	clone := copyOfTheRepository(t)

	mistaken := exec.Command("deploy/set-module-path.sh", "https://"+published.Path)
	mistaken.Dir = clone
	if said, err := mistaken.CombinedOutput(); err == nil || !strings.Contains(string(said), "without https://") {
		t.Errorf("with a URL: %v: %s", err, said)
	}
	shell(t, clone, "deploy/set-module-path.sh "+published.Path)

	// All imports are found, those of tests too, and the checks of the repository know the path.
	shell(t, clone, "go list -tags e2e -test -deps ./... ./testdata/flights")
	shell(t, clone, "go test -trimpath ./internal/test/archtest ./internal/test/lint")
	shell(t, clone, `grep -F '"`+published.Path+`/"' e2e/mutants/mutants_test.go`)

	// go install reads the go.mod of dependencies that a build does not need. go mod graph brings
	// them into the module cache.
	shell(t, clone, "go mod graph && go list -deps ./cmd/varve")
	dependencies := filepath.Join(strings.TrimSpace(shell(t, clone, "go env GOMODCACHE")), "cache", "download")

	// A module cache of its own keeps this made-up version out of the real one. With -trimpath, the
	// build cache knows the dependencies all the same.
	home := t.TempDir()
	said := shell(t, home, "go install "+published.Path+"/cmd/varve@"+published.Version+" && ./varve version",
		"GOPROXY=file://"+publish(t, clone)+",file://"+dependencies, "GOSUMDB=off", "GOPRIVATE=", "GONOPROXY=none",
		"GOMODCACHE="+filepath.Join(home, "modules"), "GOBIN="+home, "GOFLAGS=-trimpath -modcacherw", "CGO_ENABLED=0")
	if !strings.Contains(said, "\nvarve "+published.Version+" go") {
		t.Errorf("varve version does not print the module's version:\n%s", said)
	}
}

// shell runs a script on this machine, with more variables in its environment.
func shell(t *testing.T, dir, script string, variables ...string) string {
	t.Helper()
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), variables...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// copyOfTheRepository returns a new repository with the files of this one, as they are now, and with
// its history, which the linter reads.
func copyOfTheRepository(t *testing.T) string {
	clone := t.TempDir()
	shell(t, testcluster.Root(t), `git clone -q --shared --no-checkout . "$CLONE"`, "CLONE="+clone)
	shell(t, testcluster.Root(t), `git ls-files -z --cached --others --exclude-standard |
tar -c --null --ignore-failed-read -T - | tar -x -C "$CLONE"`, "CLONE="+clone)
	return clone
}

// publish returns a directory that serves as GOPROXY, and has the module in clone.
func publish(t *testing.T, clone string) string {
	proxy := t.TempDir()
	versions := filepath.Join(proxy, published.Path, "@v")
	must(t, os.MkdirAll(versions, 0o755))

	goMod, err := os.ReadFile(filepath.Join(clone, "go.mod"))
	must(t, err)
	for name, text := range map[string]string{
		"list":                      published.Version + "\n",
		published.Version + ".info": `{"Version": "` + published.Version + `"}`,
		published.Version + ".mod":  string(goMod),
	} {
		must(t, os.WriteFile(filepath.Join(versions, name), []byte(text), 0o644))
	}

	file, err := os.Create(filepath.Join(versions, published.Version+".zip"))
	must(t, err)
	must(t, zip.CreateFromDir(file, published, clone))
	must(t, file.Close())
	return proxy
}
