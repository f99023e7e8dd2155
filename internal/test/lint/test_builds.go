package lint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

const (
	modulePrefix  = "varve/"
	brokerPackage = "internal/broker"

	// maxRecompiledLines is how much of other packages Go may compile again for the tests of one.
	maxRecompiledLines = 10_000
)

// mayLinkBroker are the packages whose tests may link a whole broker, which takes seconds for each.
var mayLinkBroker = []string{"internal/admin/offline", "internal/broker", "internal/cli", "internal/cli/config",
	"internal/cli/debug", "internal/cli/dev", "internal/cli/doctor", "internal/cli/serve", "internal/test/aged",
	"internal/test/historymodel", "internal/test/scenario"}

// ListTestBuilds are the arguments of the go command whose output CheckTestBuilds takes.
var ListTestBuilds = []string{"list", "-test", "-deps", "-json=ImportPath,ForTest,GoFiles,Deps", "./..."}

// A listedPackage is a package as the go command lists it.
type listedPackage struct {
	ImportPath string // "a [b.test]" is a, compiled for the tests of b; "b.test" is their binary
	ForTest    string
	GoFiles    []string
	Deps       []string
}

// CheckTestBuilds returns the packages whose tests cost too much to build. fsys has the module's sources.
//
// Tests inside a package change it. So if its external tests import a package that depends on it, Go compiles that
// one again, and all between the two.
func CheckTestBuilds(fsys fs.FS, listing []byte) ([]Finding, error) {
	var found []Finding
	recompiled := map[string]int{} // lines, by the directory of the tests
	for decoder := json.NewDecoder(bytes.NewReader(listing)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("reading the list of packages: %w", err)
		}

		tested, isBinary := strings.CutSuffix(directoryOf(p.ImportPath), ".test")
		if isBinary && p.linksBroker() && !slices.Contains(mayLinkBroker, tested) {
			found = append(found, Finding{File: tested, Line: 1, Rule: testBuild,
				What: "its tests link a broker: move those that need one to internal/test/scenario"})
		}

		if p.isRecompiled() {
			lines, err := p.countLines(fsys)
			if err != nil {
				return nil, err
			}
			recompiled[directoryOf(p.ForTest)] += lines
		}
	}

	for _, tested := range slices.Sorted(maps.Keys(recompiled)) {
		if lines := recompiled[tested]; lines > maxRecompiledLines {
			found = append(found, Finding{File: tested, Line: 1, Rule: testBuild, What: fmt.Sprintf(
				"its external tests have Go compile %d lines of its dependents again, and the limit is %d: "+
					"move them to a package above, such as internal/test/scenario", lines, maxRecompiledLines)})
		}
	}
	return found, nil
}

// directoryOf returns the directory of one of the module's packages.
func directoryOf(importPath string) string {
	name, _, _ := strings.Cut(importPath, " ")
	return strings.TrimPrefix(name, modulePrefix)
}

func (p listedPackage) linksBroker() bool {
	return slices.ContainsFunc(p.Deps, func(dep string) bool { return directoryOf(dep) == brokerPackage })
}

// isRecompiled reports whether p is compiled for the tests of another package.
func (p listedPackage) isRecompiled() bool {
	return p.ForTest != "" && strings.TrimSuffix(directoryOf(p.ImportPath), "_test") != directoryOf(p.ForTest)
}

func (p listedPackage) countLines(fsys fs.FS) (lines int, err error) {
	for _, name := range p.GoFiles {
		source, err := fs.ReadFile(fsys, path.Join(directoryOf(p.ImportPath), name))
		if err != nil {
			return 0, err
		}
		lines += bytes.Count(source, []byte("\n"))
	}
	return lines, nil
}
