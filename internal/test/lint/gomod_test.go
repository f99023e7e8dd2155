package lint

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/mod/modfile"
)

// TestGoModIsInstallable: go install PATH@VERSION refuses a module with these directives, and they
// do not bind its importers. make lint runs this test, too.
func TestGoModIsInstallable(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	mod, err := modfile.Parse("go.mod", data, nil)
	if err != nil {
		t.Fatal(err)
	}
	const message = "go.mod:%d: %s breaks go install PATH@VERSION: require a version that works instead"
	for _, d := range mod.Exclude {
		t.Errorf(message, d.Syntax.Start.Line, "exclude")
	}
	for _, d := range mod.Replace {
		t.Errorf(message, d.Syntax.Start.Line, "replace")
	}
}
