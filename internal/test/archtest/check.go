package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// A Violation is a place that breaks a rule, and the rule's reason.
type Violation struct {
	File string
	Line int
	What string
	Why  string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s:%d: %s\n\twhy not: %s", v.File, v.Line, v.What, v.Why)
}

// Check returns the violations in the repository at the root of fsys. Directories named
// testdata, and hidden ones, are left out.
func Check(fsys fs.FS) ([]Violation, error) {
	var all []Violation
	seen := map[string]bool{}
	probes := &storeProbes{interfaces: map[string]bool{}}
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if d.IsDir() || path.Ext(name) != ".go" {
			return nil
		}

		seen[name] = true
		found, err := checkFile(fsys, name, probes)
		all = append(all, found...)
		return err
	})
	all = append(all, probes.violations()...)

	for _, name := range pure {
		if !seen[name] {
			all = append(all, Violation{name, 0, "listed as pure, but there is no such file",
				"a list with dead names protects nothing: correct internal/test/archtest"})
		}
	}
	return all, err
}

// file is one parsed file.
type file struct {
	fset *token.FileSet
	ast  *ast.File
	name string
	dir  string
	test bool // of a test, or of a room that only tests use
	out  []Violation
}

// checkFile returns the violations in one Go file, and adds the file to probes.
func checkFile(fsys fs.FS, name string, probes *storeProbes) ([]Violation, error) {
	src, err := fs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}

	f := &file{fset: token.NewFileSet(), name: name, dir: path.Dir(name)}
	f.test = strings.HasSuffix(name, "_test.go") || inAny(f.dir, free)
	if f.ast, err = parser.ParseFile(f.fset, name, src, parser.SkipObjectResolution); err != nil {
		return nil, err
	}

	if below, ok := strings.CutPrefix(name, "internal/"); ok && !internalEntries[room(below)] {
		f.add(f.ast, whyEntries, "internal/%s is a new entry", room(below))
	}
	for _, spec := range f.ast.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		f.checkBans(spec, imported)
		// Tests stand outside of the layers, as nothing imports them.
		if to, ours := strings.CutPrefix(imported, module); ours && !f.test {
			f.checkLayers(spec, to)
			f.checkPartOrder(spec, to)
		}
	}

	// Tests may use files, the clock and goroutines of their own.
	if !f.test && !inAny(f.name, fileRooms) {
		f.checkCalls("os", fileCalls, whyFiles)
	}
	if slices.Contains(pure, name) {
		f.checkCalls("time", clockCalls, whyPure)
	}
	if slices.Contains(pureRooms, f.dir) && !f.test {
		f.checkPureRoom()
	}
	f.checkBucketUse()
	f.checkTierJobs()
	probes.collect(f)
	return f.out, nil
}

func (f *file) add(at ast.Node, why, format string, args ...any) {
	f.out = append(f.out, Violation{f.name, f.fset.Position(at.Pos()).Line, fmt.Sprintf(format, args...), why})
}

func (f *file) checkBans(at ast.Node, imported string) {
	for _, b := range bans {
		if named(imported, b.imports) && !inAny(f.dir, b.only) && !(b.tests && f.test) {
			f.add(at, b.why, "imports %s", imported)
		}
	}
}

// named returns true if patterns has a package, or a prefix of its path that ends with a slash.
func named(pkg string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		return pkg == p || strings.HasSuffix(p, "/") && strings.HasPrefix(pkg, p)
	})
}

func (f *file) checkLayers(at ast.Node, to string) {
	from := rank(f.dir)
	target := rank(to)
	switch {
	case inAny(to, free):
		f.add(at, whyFree, "imports %s", to)
	case named(to, leaves) && !inAny(f.dir, assemblers) && !in(f.dir, "internal/store") &&
		(room(f.dir) != room(to) || room(to) == "internal"):
		f.add(at, whyLeaves, "imports %s", to)
	case from == unranked || target == unranked:
		f.add(at, "every room has its place in the layers: add it to internal/test/archtest and "+
			"docs/internals/architecture.md",
			"imports %s, and one of the two rooms is unknown", to)
	case from < target, from == target && room(f.dir) != room(to):
		f.add(at, whyLayers, "imports %s", to)
	}
}

// checkPartOrder reports an import between neighbours that partOrder forbids.
func (f *file) checkPartOrder(at ast.Node, to string) {
	ranks := partOrder[path.Dir(to)]
	if ranks == nil || path.Dir(f.dir) != path.Dir(to) {
		return
	}
	if target := ranks[path.Base(to)]; target == 0 || target >= ranks[path.Base(f.dir)] {
		f.add(at, whyPartOrder, "imports %s", to)
	}
}

// checkPureRoom reports what reads the clock, runs beside its caller, or speaks to the operator.
func (f *file) checkPureRoom() {
	f.checkCalls("time", clockCalls, whyValues)

	for _, spec := range f.ast.Imports {
		if imported, err := strconv.Unquote(spec.Path.Value); err == nil && impureImports[imported] {
			f.add(spec, whyValues, "imports %s", imported)
		}
	}

	ast.Inspect(f.ast, func(n ast.Node) bool {
		if start, ok := n.(*ast.GoStmt); ok {
			f.add(start, whyValues, "starts a goroutine")
		}
		return true
	})
}

// checkCalls reports uses of banned functions of a standard package.
func (f *file) checkCalls(pkg string, banned map[string]bool, why string) {
	// A file may import the package under another name.
	local := ""
	for _, spec := range f.ast.Imports {
		if spec.Path.Value == strconv.Quote(pkg) {
			local = pkg
			if spec.Name != nil {
				local = spec.Name.Name
			}
		}
	}
	if local == "" {
		return
	}

	ast.Inspect(f.ast, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok && banned[sel.Sel.Name] {
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == local {
				f.add(sel, why, "uses %s.%s", pkg, sel.Sel.Name)
			}
		}
		return true
	})
}

// room returns the first element of a directory. So all of internal is one room, in which packages
// may import each other.
func room(dir string) string {
	first, _, _ := strings.Cut(dir, "/")
	return first
}

// unranked is the rank of a directory that the layers do not name.
const unranked = math.MinInt

// rank returns the rank of the longest prefix that names dir.
func rank(dir string) int {
	best := unranked
	found := ""
	for depth, layer := range layers {
		for _, prefix := range layer {
			if (in(dir, prefix) || named(dir, []string{prefix})) && len(prefix) > len(found) {
				best, found = -depth, prefix
			}
		}
	}
	return best
}

func in(dir, prefix string) bool { return dir == prefix || strings.HasPrefix(dir, prefix+"/") }

func inAny(dir string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return in(dir, p) })
}
