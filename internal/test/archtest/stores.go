package archtest

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"slices"
)

const whyStores = "a probe for a method silently switches a feature off for a wrapper or a fake: add the method to " +
	"the package's complete store interface, and adapt older stores in its compat.go; pass anything else as a field"

// storeName matches the names of variables, fields and types that are stores.
var storeName = regexp.MustCompile(`(?i)(store|ledger|restorer)$`)

// storeProbes finds type assertions on stores. Without a type checker, it knows a store by its name, or because the
// asserted interface has a method that takes a context.
type storeProbes struct {
	interfaces map[string]bool // of the repository that have such a method, as package.Name
	assertions []assertion
}

// An assertion is judged when all interfaces are known.
type assertion struct {
	Violation
	target  string // as package.Name
	onStore bool   // whatever target is
}

// collect notes the interfaces and the type assertions of f.
func (p *storeProbes) collect(f *file) {
	if f.test {
		return
	}

	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			if takesContext(n.Type) {
				p.interfaces[f.qualify(n.Name)] = true
			}
		case *ast.TypeAssertExpr:
			p.note(f, n.X, n.Type)
		case *ast.TypeSwitchStmt:
			for _, clause := range n.Body.List {
				for _, target := range clause.(*ast.CaseClause).List {
					p.note(f, nil, target)
				}
			}
		}
		return true
	})
}

// note takes operand.(target). The head of a type switch has no target, and its cases have no operand.
func (p *storeProbes) note(f *file, operand, target ast.Expr) {
	selector, _ := target.(*ast.SelectorExpr)
	isCapability := selector != nil && capabilities[selector.Sel.Name] // checkBucketUse has the rule for these
	if isCapability || path.Base(f.name) == "compat.go" {
		return
	}

	a := assertion{Violation: Violation{File: f.name, What: "has a type assertion on a store", Why: whyStores}}
	if operand != nil {
		a.Line = f.fset.Position(operand.Pos()).Line
		a.onStore = storeName.MatchString(types.ExprString(operand))
	}
	if target != nil {
		a.Line = f.fset.Position(target.Pos()).Line
		a.target = f.qualify(target)
		a.onStore = a.onStore || storeName.MatchString(a.target) || takesContext(target)
	}
	p.assertions = append(p.assertions, a)
}

func (p *storeProbes) violations() (found []Violation) {
	for _, a := range p.assertions {
		if a.onStore || p.interfaces[a.target] {
			found = append(found, a.Violation)
		}
	}
	return found
}

// qualify returns a type as other packages write it.
func (f *file) qualify(t ast.Expr) string {
	if name, ok := t.(*ast.Ident); ok {
		return f.ast.Name.Name + "." + name.Name
	}
	return types.ExprString(t)
}

// takesContext reports whether t is an interface literal with a method whose first parameter is a context.
func takesContext(t ast.Expr) bool {
	literal, ok := t.(*ast.InterfaceType)
	return ok && slices.ContainsFunc(literal.Methods.List, func(m *ast.Field) bool {
		method, ok := m.Type.(*ast.FuncType)
		return ok && len(method.Params.List) > 0 && types.ExprString(method.Params.List[0].Type) == "context.Context"
	})
}
