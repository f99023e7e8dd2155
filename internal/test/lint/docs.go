package lint

import (
	"fmt"
	"go/ast"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// runbooks is the page that explains each alert, and each message of level Error that has no hint.
const runbooks = "docs/runbooks.md"

// alarm is a log message of level Error without a hint, and where it is said.
type alarm struct {
	message string
	at      Finding
}

// collectAlarms notes the alarms in f. Tests and what only measures wake nobody.
func (f *file) collectAlarms() []alarm {
	if f.test || strings.HasPrefix(f.name, "bench/") || strings.HasPrefix(f.name, "e2e/") ||
		strings.HasPrefix(f.name, "internal/test") {
		return nil
	}

	var found []alarm
	ast.Inspect(f.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			return true
		}

		method, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || method.Sel.Name != "Error" || !isLogger(method.X) {
			return true
		}

		if message, ok := literal(call.Args[0]); ok && !hasHint(call.Args[1:]) {
			found = append(found, alarm{message, Finding{File: f.name, Line: f.line(call.Pos())}})
		}
		return true
	})
	return found
}

// hasHint reports whether the keys and values of a log call include the literal key "hint".
func hasHint(attributes []ast.Expr) bool {
	for i := 0; i+1 < len(attributes); i += 2 {
		if key, _ := literal(attributes[i]); key == "hint" {
			return true
		}
	}
	return false
}

// checkRunbooks returns the alarms that the runbooks do not explain.
func checkRunbooks(page string, alarms []alarm) []Finding {
	// The page may break a message over two lines.
	page = strings.Join(strings.Fields(page), " ")

	var out []Finding
	for _, a := range alarms {
		if strings.Contains(page, a.message) {
			continue
		}
		found := a.at
		found.Rule = runbook
		found.What = fmt.Sprintf("%q needs a hint, or an entry in %s", a.message, runbooks)
		out = append(out, found)
	}
	return out
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
)

// checkLinks returns the links of a page in fsys that lead nowhere: to a file that is not there, or
// to a heading that its page does not have. Links to other sites are not followed.
func checkLinks(fsys fs.FS, name, text string) []Finding {
	var out []Finding
	for _, match := range link.FindAllStringSubmatchIndex(text, -1) {
		target := text[match[2]:match[3]]
		if strings.Contains(target, "://") || strings.HasPrefix(target, "mailto:") {
			continue
		}
		report := func(format string, args ...any) {
			line := 1 + strings.Count(text[:match[0]], "\n")
			out = append(out, Finding{File: name, Line: line, Rule: brokenLink, What: fmt.Sprintf(format, args...)})
		}

		file, anchor, _ := strings.Cut(target, "#")
		page := name
		pageText := text
		if file != "" {
			page = path.Join(path.Dir(name), file)
			data, err := fs.ReadFile(fsys, page)
			// A link may also lead to a directory, which cannot be read.
			if info, dirErr := fs.Stat(fsys, page); err != nil && (dirErr != nil || !info.IsDir()) {
				report("%s is not there", page)
				continue
			}
			pageText = string(data)
		}
		if anchor != "" && !slices.Contains(anchors(pageText), anchor) {
			report("%s has no heading #%s", page, anchor)
		}
	}
	return out
}

// anchors returns the names by which links find the headings of a page, as GitHub makes them.
func anchors(page string) []string {
	var out []string
	for _, match := range heading.FindAllStringSubmatch(page, -1) {
		name := strings.Map(func(r rune) rune {
			switch {
			case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
				return unicode.ToLower(r)
			case r == ' ':
				return '-'
			}
			return -1
		}, match[1])
		out = append(out, name)
	}
	return out
}
