package lint

import (
	"go/ast"
	"go/scanner"
	"go/token"
	"go/types"
	"strings"
	"unicode/utf8"
)

// tabWidth is how many columns a tab takes when the width of a line is measured.
const tabWidth = 4

// kind says what a line of a Go file holds.
type kind uint8

const (
	blank   kind = iota
	comment      // nothing but a comment
	code
	text // inside a raw string: data, which no rule of layout concerns
)

// classifyLines returns the kind of each line of f; index 0 is line 1.
func (f *file) classifyLines() []kind {
	kinds := make([]kind, f.fset.File(f.ast.Pos()).LineCount())
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(f.name, -1, len(f.data)), f.data, nil, scanner.ScanComments)
	line := 1
	at := 0

	for {
		pos, tok, literal := s.Scan()
		if tok == token.EOF {
			return kinds
		}
		if tok == token.SEMICOLON && literal == "\n" {
			continue // inserted by the scanner
		}

		// The scanner's positions count from 1.
		offset := int(pos) - 1
		line += strings.Count(string(f.data[at:offset]), "\n")
		at = offset

		if literal == "" {
			literal = tok.String()
		}
		for i := range strings.Count(literal, "\n") + 1 {
			found := code
			switch {
			case tok == token.COMMENT:
				found = comment
			case i > 0:
				found = text
			}

			// A line with code and a comment counts as code.
			kinds[line+i-1] = max(kinds[line+i-1], found)
		}
	}
}

// countCode counts the lines of code in lines [from, to]. Blank lines and comments are free: they
// explain.
func (f *file) countCode(from, to int) int {
	n := 0
	for _, k := range f.kinds[from-1 : to] {
		if k >= code {
			n++
		}
	}
	return n
}

// checkWidth bounds the columns of code, preformatted text included, and of comments. A line whose
// last word alone is too long, such as a URL, cannot be broken, and is left alone.
func (f *file) checkWidth() {
	for i, line := range strings.Split(string(f.data), "\n") {
		if i >= len(f.kinds) || f.kinds[i] == text {
			continue
		}

		// Go's tools show indented text in a doc comment as it stands, like code.
		limit := maxCodeWidth
		rule := codeWidth
		preformatted := strings.HasPrefix(line, "//\t")
		if f.kinds[i] == comment && !preformatted {
			limit = maxCommentWidth
			rule = commentWidth
		}

		width := utf8.RuneCountInString(line) + (tabWidth-1)*strings.Count(line, "\t")
		unbroken := len(strings.Fields(strings.TrimLeft(line, "\t /"))) <= 1
		if width <= limit || unbroken || strings.Contains(line, "//lint:allow") || strings.HasPrefix(line, "//go:") {
			continue
		}
		f.reportAt(rule, i+1, "%d columns, of %d", width, limit)
	}
}

// checkParagraphs wants long functions to have paragraphs: a blank line for each paragraphLines
// lines of code. The lines of a composite literal, which is data, do not count.
func (f *file) checkParagraphs(fn *ast.FuncDecl) {
	if fn.Body == nil {
		return
	}
	from := f.line(fn.Body.Lbrace)
	to := f.line(fn.Body.Rbrace)

	lines := f.countCode(from, to) - f.dataLines(fn.Body)
	blanks := 0
	for _, k := range f.kinds[from-1 : to] {
		if k == blank {
			blanks++
		}
	}

	if wanted := (lines - 1) / paragraphLines; blanks < wanted {
		f.add(paragraphs, fn, fn.Doc, "function %s has %d lines of code and %d blank ones, of %d: give it paragraphs",
			fn.Name.Name, lines, blanks, wanted)
	}
}

// dataLines counts the lines of code that composite literals in body take beyond their first.
func (f *file) dataLines(body *ast.BlockStmt) int {
	n := 0
	ast.Inspect(body, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CompositeLit:
			n += f.countCode(f.line(node.Pos()), f.line(node.End())) - 1
			return false
		case *ast.BasicLit:
			n += f.line(node.End()) - f.line(node.Pos())
		}
		return true
	})
	return n
}

// checkAssignments finds assignments that are hidden in the head of an if or switch, and several on
// one line.
func (f *file) checkAssignments() {
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			f.checkHead(n.Init)
		case *ast.SwitchStmt:
			f.checkHead(n.Init)
		case *ast.AssignStmt:
			if len(n.Rhs) > 2 {
				f.add(tuple, n, nil, "%d assignments in one: give each a line", len(n.Rhs))
			}
		case *ast.BlockStmt:
			f.checkPairs(n.List)
		case *ast.CaseClause:
			f.checkPairs(n.Body)
		case *ast.CommClause:
			f.checkPairs(n.Body)
		}
		return true
	})
}

// checkPairs finds two assignments in one statement. The head of a loop has room for only one
// statement, so it is not looked at. A swap may stay, because two lines would need a third.
func (f *file) checkPairs(statements []ast.Stmt) {
	for _, s := range statements {
		assign, ok := s.(*ast.AssignStmt)
		if !ok || len(assign.Rhs) != 2 {
			continue
		}

		swaps := mentions(assign.Rhs[0], assign.Lhs[1]) && mentions(assign.Rhs[1], assign.Lhs[0])
		if !swaps {
			f.add(tuple, assign, nil, "2 assignments in one: give each a line")
		}
	}
}

// mentions returns true if part is written somewhere in whole.
func mentions(whole, part ast.Expr) bool {
	for n := range ast.Preorder(whole) {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == types.ExprString(part) {
			return true
		}
	}
	return false
}

// checkHead allows a new variable in the head of a statement, and the error that the statement
// looks at.
func (f *file) checkHead(init ast.Stmt) {
	assign, ok := init.(*ast.AssignStmt)
	if !ok || assign.Tok == token.DEFINE {
		return
	}
	if last, ok := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident); ok && (last.Name == "err" || last.Name == "ok") {
		return
	}
	f.add(hiddenAssign, assign, nil, "an assignment in the head of a statement is read too late: put it on a line of "+
		"its own")
}
