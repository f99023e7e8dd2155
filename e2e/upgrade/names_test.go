//go:build e2e

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
)

// TestMetricNames wants each metric of a release to be there with its type and labels: alarms and
// dashboards name them. Both pages are made from what a broker registers.
func TestMetricNames(t *testing.T) {
	eachRelease(t, func(t *testing.T, r release) {
		row := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\| ([^|]*) \\|")
		read := func(page string) map[string]string {
			metrics := map[string]string{}
			for _, m := range row.FindAllStringSubmatch(page, -1) {
				metrics[m[1]] = fmt.Sprintf("%s with labels %q", m[2], strings.TrimSpace(m[3]))
			}
			return metrics
		}
		was := read(r.file(t, "docs/metrics.md"))
		is := read(page(t, "docs/metrics.md"))
		if len(was) < 50 {
			t.Fatalf("only %d metrics found", len(was))
		}
		compare(t, "metrics", was, is)
	})
}

// TestAPIVersions wants each version of an API that a release served to be served still: clients of
// that time speak it. Both pages are made from the server's registry.
func TestAPIVersions(t *testing.T) {
	eachRelease(t, func(t *testing.T, r release) {
		row := regexp.MustCompile(`(?m)^\| (\d+) \| (\w+) \| (\d+)–(\d+) \|(.*)$`)
		served := regexp.MustCompile(`served from \d+`)
		read := func(page string) map[string]string {
			versions := map[string]string{}
			for _, m := range row.FindAllStringSubmatch(page, -1) {
				var first, last int
				if _, err := fmt.Sscan(m[3]+" "+m[4], &first, &last); err != nil {
					t.Fatal(err)
				}
				for v := first; v <= last; v++ {
					versions[fmt.Sprintf("%s (%s), version %d", m[2], m[1], v)] = "advertised " +
						served.FindString(m[5])
				}
			}
			return versions
		}

		was := read(r.file(t, "docs/apis.md"))
		is := read(page(t, "docs/apis.md"))
		if len(was) < 100 {
			t.Fatalf("only %d versions found", len(was))
		}
		compare(t, "APIs", was, is)
	})
}

// page is a file of this tree.
func page(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testcluster.Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
