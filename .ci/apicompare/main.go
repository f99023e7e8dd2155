// Apicompare prints the changes between the modules in two directories: incompatible ones after "- ",
// and new packages and top-level names after "+ ". Types other than interfaces may gain fields and methods.
//
// Unlike the apidiff command, it follows aliases of internal types, so their fields and methods are
// compared, and it ignores where below internal a package lies.
package main

import (
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apicompare:", err)
		os.Exit(1)
	}
}

func run(dirs []string) error {
	if len(dirs) != 2 {
		return fmt.Errorf("%d arguments: give the old directory and the new one", len(dirs))
	}
	old, err := read(dirs[0])
	if err != nil {
		return err
	}
	current, err := read(dirs[1])
	if err != nil {
		return err
	}
	for _, line := range changes(old, current) {
		fmt.Println(line)
	}
	return nil
}

func changes(old, current *apidiff.Module) (lines []string) {
	for _, c := range apidiff.ModuleChanges(old, current).Changes {
		if !c.Compatible {
			lines = append(lines, "- "+c.Message)
		}
	}

	for _, p := range current.Packages {
		i := slices.IndexFunc(old.Packages, func(released *types.Package) bool { return released.Path() == p.Path() })
		if i < 0 {
			lines = append(lines, "+ package "+p.Path()+": added")
			continue
		}
		dir := "." + strings.TrimPrefix(p.Path(), current.Path)
		lines = append(lines, additions(dir, old.Packages[i].Scope(), p.Scope())...)
	}

	slices.Sort(lines)
	return lines
}

// additions returns the lines for the new names of a package, and for the new methods of its sealed interfaces.
func additions(dir string, old, current *types.Scope) (lines []string) {
	for _, name := range current.Names() {
		was, is := old.Lookup(name), current.Lookup(name)
		switch {
		case !is.Exported():
		case was == nil:
			lines = append(lines, fmt.Sprintf("+ %s.%s: added", dir, name))
		case isSealed(was):
			for _, method := range newMethods(was.Type(), is.Type()) {
				lines = append(lines, fmt.Sprintf("- %s.%s.%s: added", dir, name, method))
			}
		}
	}
	return lines
}

// isSealed reports whether o names an interface with an unexported method. apidiff lets only those gain methods.
func isSealed(o types.Object) bool {
	_, isType := o.(*types.TypeName)
	i, isInterface := o.Type().Underlying().(*types.Interface)
	return isType && isInterface &&
		slices.ContainsFunc(slices.Collect(i.Methods()), func(m *types.Func) bool { return !m.Exported() })
}

// newMethods returns the exported methods of current that old lacks.
func newMethods(old, current types.Type) (names []string) {
	released := types.NewMethodSet(old)
	for m := range types.NewMethodSet(current).Methods() {
		if m.Obj().Exported() && released.Lookup(nil, m.Obj().Name()) == nil {
			names = append(names, m.Obj().Name())
		}
	}
	return names
}

// read returns the public packages of a module.
func read(dir string) (*apidiff.Module, error) {
	const mode = packages.NeedName | packages.NeedTypes | packages.NeedModule
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: mode}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 || len(all) == 0 {
		return nil, fmt.Errorf("%s has no module that compiles", dir)
	}

	module := &apidiff.Module{Path: all[0].Module.Path}
	for _, p := range all {
		if !isInternal(p.Types) && p.Name != "main" {
			adoptAliased(p.Types)
			module.Packages = append(module.Packages, p.Types)
		}
	}
	for _, p := range all {
		if isInternal(p.Types) {
			dropDirectory(p.Types)
		}
	}
	return module, nil
}

func isInternal(p *types.Package) bool {
	return p != nil && strings.Contains(p.Path()+"/", "/internal/")
}

// dropDirectory gives the types of p a path that has only the package's name. Callers cannot name
// these types, so a move breaks none of them.
func dropDirectory(p *types.Package) {
	flat := types.NewPackage("internal/"+p.Name(), p.Name())
	for _, name := range p.Scope().Names() {
		if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok && t.Pkg() == p {
			*t = *types.NewTypeName(t.Pos(), flat, name, t.Type())
		}
	}
}

// adoptAliased makes the internal types that p exports by an alias look as if p declared them.
func adoptAliased(p *types.Package) {
	for _, name := range p.Scope().Names() {
		alias, ok := p.Scope().Lookup(name).(*types.TypeName)
		if !ok || !alias.Exported() {
			continue
		}
		named, ok := types.Unalias(alias.Type()).(*types.Named)
		if ok && isInternal(named.Obj().Pkg()) {
			*named.Obj() = *types.NewTypeName(alias.Pos(), p, name, named)
		}
	}
}
