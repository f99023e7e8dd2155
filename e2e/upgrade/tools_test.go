//go:build e2e

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/tiering"
)

// compareStatus wants the release's own tool to find the brokers of the new build healthy, and
// scripts to find in the new one's JSON all that they read in the old one's.
func (c *cluster) compareStatus(released, built string) {
	c.t.Helper()
	for _, where := range [][]string{{"--config", c.config(1)}, {"--url", c.Postgres.URL()},
		{"--bootstrap", c.Bootstrap()}} {
		var was, is state
		testcluster.Eventually(c.t, wait, func() error { // a measurement is absent until a broker has reported it
			was, is = c.status(released, where), c.status(built, where)
			for path := range was {
				if measured.MatchString(path) && is[path] != was[path] {
					return fmt.Errorf("%s was %q, and is %q", path, was[path], is[path])
				}
			}
			return nil
		})
		compare(c.t, "varve cluster status --json "+where[0], was, is)
	}
}

// measured matches the paths whose values change with time or with the program. Only their types are compared.
var measured = regexp.MustCompile(`\.facts\.|^\.atRisk|^\.checks\[\d+\]\.(state|detail)|^\.featureLevel\.newest`)

func (c *cluster) status(program string, where []string) state {
	c.t.Helper()
	var report any
	out := mustRun(c.t, program, append([]string{"cluster", "status", "--json"}, where...)...)
	c.must(json.Unmarshal([]byte(out), &report))
	s := state{}
	s.addJSON("", report)
	return s
}

// addJSON adds every value by its path.
func (s state) addJSON(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, below := range v {
			s.addJSON(path+"."+name, below)
		}
	case []any:
		for i, below := range v {
			s.addJSON(fmt.Sprintf("%s[%d]", path, i), below)
		}
	default:
		s[path] = fmt.Sprint(v)
		if measured.MatchString(path) {
			s[path] = fmt.Sprintf("%T", v)
		}
	}
}

// compareDumps stops the brokers and wants `varve log dump` to print of their files what it printed
// in the release: scripts read it.
func (c *cluster) compareDumps(r release, released, built string) {
	c.t.Helper()
	c.StopAll(c.t)
	partitions, err := filepath.Glob(filepath.Join(c.LogDir(1), "*-[0-9]*"))
	c.must(err)
	bundles, err := filepath.Glob(filepath.Join(c.Dir, "bucket", "*", "*", "*", "*.idx"))
	c.must(err)
	bundles = slices.DeleteFunc(bundles, func(path string) bool {
		data, err := os.ReadFile(path)
		c.must(err)
		b, err := tiering.Decode(data)
		c.must(err)
		return b.Segment.StoredBytes > 0 && r.level < feature.CompressedSegments // the release cannot read it
	})
	if len(partitions) == 0 || len(bundles) == 0 {
		c.t.Errorf("%d partitions and %d index bundles below %s", len(partitions), len(bundles), c.Dir)
	}
	was := state{}
	is := state{}
	for _, files := range append([][]string{bundles}, slices.Collect(slices.Chunk(partitions, 1))...) {
		for program, s := range map[string]state{released: was, built: is} {
			code, out, said := run(c.t, program, append([]string{"log", "dump", "--print-data-log"}, files...)...)
			for i, line := range strings.Split(fmt.Sprintf("%s%sexit status %d", out, said, code), "\n") {
				s[fmt.Sprintf("line %d of %s", i+1, files[0])] = line
			}
		}
	}
	compare(c.t, "varve log dump", was, is)
}
