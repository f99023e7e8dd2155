package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strings"
)

// CheckIfHeaders returns the if statements of a Go file whose header hides an effect. A header may only declare
// variables, or assign the results of one expression that end with an error or ok. Lines in old, which are without
// their indentation, are exempt wherever they have moved.
func CheckIfHeaders(name, source string, old map[string]bool) ([]Finding, error) {
	fset := token.NewFileSet()
	tree, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}

	var found []Finding
	lines := strings.Split(source, "\n")
	for node := range ast.Preorder(tree) {
		statement, ok := node.(*ast.IfStmt)
		if !ok || statement.Init == nil || isPlainHeader(statement.Init) {
			continue
		}

		line := fset.Position(statement.Pos()).Line
		if !old[strings.TrimSpace(lines[line-1])] {
			found = append(found, Finding{File: name, Line: line, Rule: ifHeader,
				What: "this header has an effect: make it a statement of its own"})
		}
	}
	return found, nil
}

// outcomeName matches the names of variables that say whether a call has succeeded.
var outcomeName = regexp.MustCompile(`^(ok|err|\w*Err)$`)

func isPlainHeader(init ast.Stmt) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	if assignment.Tok == token.DEFINE {
		return true
	}

	last := assignment.Lhs[len(assignment.Lhs)-1]
	if field, ok := last.(*ast.SelectorExpr); ok {
		last = field.Sel
	}
	name, ok := last.(*ast.Ident)
	return ok && len(assignment.Rhs) == 1 && outcomeName.MatchString(name.Name)
}
