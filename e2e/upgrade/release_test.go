//go:build e2e

package upgrade

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
)

// A release is a version that people have stored data with.
type release struct {
	commit string        // in full: it names the cached binary, too
	schema int           // of the metadata in Postgres: what its own `varve migrate version` says
	level  feature.Level // that it supports
}

// releases are all of them, the oldest first. None ever leaves this list.
var releases = []release{
	{commit: "4e95ecd1343dac6077abe306b9fad92d7044cd80", schema: 12, level: feature.Initial},
	{commit: "86d9cafb5c69821a9d9fbc0e7829010fdc4d424b", schema: 28, level: feature.Transactions},
	{commit: "cb6c68d2ae535b29a892763f00328a1da65984bb", schema: 43, level: feature.Enforced},
	{commit: "5ea2d264d252043682bec1fbbcda7c38ee3b4f28", schema: 58, level: feature.Takeover},
	{commit: "671b2324041d34d97dec9fb6db637e017339cbc9", schema: 63, level: feature.MirrorContexts},
}

func (r release) String() string { return r.commit[:7] }

func (r release) isNewest() bool { return r == releases[len(releases)-1] }

// eachRelease runs a test for every release.
func eachRelease(t *testing.T, test func(t *testing.T, r release)) {
	eachReleaseFrom(t, feature.Initial, test)
}

// eachReleaseFrom runs a test for every release that supports a level.
func eachReleaseFrom(t *testing.T, level feature.Level, test func(t *testing.T, r release)) {
	for _, r := range releases {
		if r.level >= level {
			r.run(t, test)
		}
	}
}

// eachReleaseBelow runs a test for every release that does not support a level.
func eachReleaseBelow(t *testing.T, level feature.Level, test func(t *testing.T, r release)) {
	for _, r := range releases {
		if r.level < level {
			r.run(t, test)
		}
	}
}

func (r release) run(t *testing.T, test func(t *testing.T, r release)) {
	t.Run(r.String(), func(t *testing.T) {
		t.Parallel()
		r.require(t)
		test(t, r)
	})
}

// require ends the test when this clone lacks the release. It does not skip it: nobody reads what
// was skipped, and the promise would be held by nothing.
func (r release) require(t *testing.T) {
	t.Helper()
	if _, err := git(t, "cat-file", "-e", r.commit+"^{commit}"); err != nil {
		t.Fatalf("UPGRADES ARE NOT TESTED: this clone does not have the released commit %s, which the old brokers are "+
			"built from.\n"+
			"Get the history with: git fetch --unshallow (a CI checkout: fetch-depth 0)\n%v", r.commit, err)
	}
}

// file is a file of the release's own tree.
func (r release) file(t *testing.T, path string) string {
	t.Helper()
	text, err := git(t, "show", r.commit+":"+path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// building has a *sync.Mutex for each binary, so that parallel tests build it once.
var building sync.Map

// program is the release's binary. It is built once, and kept in the user's cache. With -trimpath the build
// shares dependencies and unchanged packages with that of this tree.
func (r release) program(t *testing.T) string {
	t.Helper()
	return r.build(t, "varve-"+r.commit)
}

// patchedProgram is program with a patch from testdata, for a state that no test can bring about deterministically.
func (r release) patchedProgram(t *testing.T, patch string) string {
	t.Helper()
	patch = filepath.Join("e2e", "upgrade", "testdata", patch)
	name := fmt.Sprintf("varve-%s-%.6x", r.commit, sha256.Sum256([]byte(page(t, patch))))
	return r.build(t, name, []string{"git", "apply", filepath.Join(testcluster.Root(t), patch)})
}

// build returns the cached binary of that name. If there is none, it compiles the release's source, after it has run
// the commands of edits there.
func (r release) build(t *testing.T, name string, edits ...[]string) string {
	t.Helper()
	mu, _ := building.LoadOrStore(name, new(sync.Mutex))
	mu.(*sync.Mutex).Lock()
	defer mu.(*sync.Mutex).Unlock()

	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "varve", "releases")
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err == nil {
		return path
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Logf("building %v", r)
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	if _, err := git(t, "archive", "--format=tar", "-o", archive, r.commit); err != nil {
		t.Fatal(err)
	}

	// Another process may build it, too: each has a file of its own until the binary is whole.
	built := fmt.Sprintf("%s.%d", path, os.Getpid())
	commands := append([][]string{{"tar", "-xf", archive}}, edits...)
	commands = append(commands, []string{"go", "build", "-buildvcs=false", "-trimpath",
		"-ldflags", "-X main.version=" + r.String(), "-o", built, "./cmd/varve"})
	for _, command := range commands {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Dir = source
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("building %v: %v: %v\n%s", r, command, err, out)
		}
	}

	if err := os.Rename(built, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// git runs git in this repository.
func git(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = testcluster.Root(t)
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, said.String())
	}
	return string(out), nil
}
