// Optional fails if one of Varve's own types lacks an optional interface.
//
// Released interfaces cannot grow, so newer methods are found by type assertion. That is meant for
// the implementations of other programs. In Varve, a wrapper or a changed signature would silently
// turn a feature off.
package main

import (
	"fmt"
	"go/ast"
	"go/types"
	"os"
	"regexp"
	"strings"

	"golang.org/x/tools/go/packages"
)

var (
	// exempt are test helpers, the frozen store, and the packages that know that drivers and schema formats differ.
	exempt = regexp.MustCompile(
		`/(e2e|bench|internal/test|buckettest|metadata/postgres)(/|$)|/internal/(bucket|registry/schema)$`)
	// parts are used only through postgres.Store and tiering.Manager.
	parts = regexp.MustCompile(`/internal/(store/(cluster|restore|txn)\.Store|rebuild\.Restorer)$`)
	// wrapped has the interfaces that the broker adds to a type by a wrapper, which is checked in its place.
	wrapped = map[string]string{"varve/membership.dirStates": "*varve/internal/store/postgres.Store",
		"varve/tiering/internal/rewrite.erasureLimits": "*varve/internal/store/postgres.Store",
		"varve/coordinator/txn.bucketPeers":            "*varve/internal/store/postgres.Store",
		"varve/server.sourceProber":                    "*varve/internal/store/postgres.Store",
		"varve/backup.scratchSource":                   "*varve/internal/store/postgres.Store"}
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "optional: give the module's directory")
		os.Exit(2)
	}
	if found, err := check(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "optional:", err)
		os.Exit(2)
	} else if len(found) > 0 {
		fmt.Println(strings.Join(found, "\n"))
		os.Exit(1)
	}
}

// check returns a line for each assertion x.(I), and each type that x can have and that lacks I.
func check(dir string) (found []string, err error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.LoadSyntax}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 {
		return nil, fmt.Errorf("%s does not compile", dir)
	}

	ours := map[*types.Package]bool{}
	var concrete []types.Type
	for _, p := range all {
		ours[p.Types] = !exempt.MatchString(p.PkgPath)
		for _, object := range p.TypesInfo.Defs {
			if t, ok := object.(*types.TypeName); ok && ours[p.Types] && !t.IsAlias() && !types.IsInterface(t.Type()) {
				concrete = append(concrete, types.NewPointer(t.Type()))
			}
		}
	}

	for _, p := range all {
		for expr := range p.TypesInfo.Types {
			assertion, ok := expr.(*ast.TypeAssertExpr)
			if !ok || assertion.Type == nil || !ours[p.Types] {
				continue
			}
			from, _ := types.Unalias(p.TypesInfo.TypeOf(assertion.X)).(*types.Named)
			to := p.TypesInfo.TypeOf(assertion.Type)
			if _, generic := to.(*types.TypeParam); generic || !types.IsInterface(to) || from == nil ||
				!ours[from.Obj().Pkg()] {
				continue
			}
			for _, t := range concrete {
				if types.AssignableTo(t, from) && !types.AssignableTo(t, to) && !parts.MatchString(t.String()) &&
					wrapped[to.String()] != t.String() {
					found = append(found, fmt.Sprintf("%v: %v is a %v but no %v", p.Fset.Position(expr.Pos()), t, from, to))
				}
			}
		}
	}
	return found, nil
}
