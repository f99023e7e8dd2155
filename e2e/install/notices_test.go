//go:build e2e && linux

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"varve/internal/test/testcluster"
)

// TestNotices: the notices have the licence of each linked module and of code that it has copied,
// and a module without a licence fails the build.
func TestNotices(t *testing.T) {
	t.Parallel()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"go.mod":             "module p\ngo 1.26\nrequire example.com/dep v1.2.3\nreplace example.com/dep => ./dep\n",
		"main.go":            "package main\nimport _ \"example.com/dep/copied/x\"\nfunc main() {}\n",
		"dep/go.mod":         "module example.com/dep\n",
		"dep/License.md":     "terms of dep",
		"dep/NOTICE":         "notice of dep",
		"dep/copied/COPYING": "terms of the copy",
		"dep/copied/NOTICE":  "notice of dep",
		"dep/copied/x/x.go":  "package x\n",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	must(t, os.CopyFS(dir, files))
	script := filepath.Join(testcluster.Root(t), "deploy/packages/notices.sh")

	notices := shell(t, dir, `"$SCRIPT" .`, "SCRIPT="+script)
	for _, want := range []string{"example.com/dep v1.2.3", "terms of dep", "notice of dep", "terms of the copy",
		"The Go Authors", "copied/NOTICE\n\nThe same text as for example.com/dep v1.2.3: NOTICE"} {
		if !strings.Contains(notices, want) {
			t.Errorf("the notices lack %q", want)
		}
	}

	must(t, os.Remove(filepath.Join(dir, "dep/License.md")))
	cmd := exec.Command(script, ".")
	cmd.Dir = dir
	if said, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(said), "v1.2.3 has no licence file") {
		t.Errorf("without a licence: %v", err)
	}
}
