package lint

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// An offender is a declaration that broke a rule before the rule was made. It is excused until
// somebody changes it: then its digest is another.
type offender struct{ rule, file, decl, digest string }

func (o offender) String() string {
	return strings.Join([]string{o.rule, o.file, o.decl, o.digest}, "\t")
}

func offenderOf(f Finding) offender { return offender{f.Rule, f.File, f.Decl, f.Digest} }

// parseOffenders reads a list as formatOffenders writes it.
func parseOffenders(list string) (map[offender]bool, error) {
	known := map[offender]bool{}
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, "#") {
			continue
		}

		fields := strings.Split(strings.TrimRight(line, "\n"), "\t")
		if len(fields) != 4 {
			return nil, fmt.Errorf("%q is not rule, file, declaration and digest", line)
		}
		known[offender{fields[0], fields[1], fields[2], fields[3]}] = true
	}
	return known, nil
}

// excuse splits findings into those of known offenders and new ones, and returns the offenders that
// still are any.
func excuse(found []Finding, known map[offender]bool) (fresh []Finding, still map[offender]bool) {
	still = map[offender]bool{}
	for _, f := range found {
		if o := offenderOf(f); known[o] {
			still[o] = true
		} else {
			fresh = append(fresh, f)
		}
	}
	return fresh, still
}

const offendersHeader = `# Declarations that are older than the rule that they break.
# The list only shrinks: whoever changes one makes it obey.
# "go test ./internal/lint -shrink" takes off what obeys by now.
`

func formatOffenders(list map[offender]bool) string {
	lines := make([]string, 0, len(list))
	for o := range list {
		lines = append(lines, o.String()+"\n")
	}

	// The place comes before the rule, so that the offenders of one file stand together.
	slices.SortFunc(lines, func(a, b string) int {
		_, placeA, _ := strings.Cut(a, "\t")
		_, placeB, _ := strings.Cut(b, "\t")
		return cmp.Or(cmp.Compare(placeA, placeB), cmp.Compare(a, b))
	})
	return offendersHeader + strings.Join(lines, "")
}

// declAt returns the name of the declaration that a line belongs to, doc comment included, and a
// digest of its text. Outside of declarations the digest is of the line.
func (f *file) declAt(line int) (name, digest string) {
	if f.ast == nil {
		return "-", digestOf(f.lineText(line))
	}

	for _, d := range f.ast.Decls {
		from := d.Pos()
		to := d.End()
		name := "-"
		switch d := d.(type) {
		case *ast.FuncDecl:
			name = d.Name.Name
			if d.Doc != nil {
				from = d.Doc.Pos()
			}
		case *ast.GenDecl:
			if d.Doc != nil {
				from = d.Doc.Pos()
			}
			name = firstName(d)
		}

		if f.line(from) <= line && line <= f.line(to) {
			// An offender may move within its file, as the digest is of the text alone.
			start := f.fset.Position(from).Offset
			end := f.fset.Position(to).Offset
			return name, digestOf(string(f.data[start:end]))
		}
	}
	return "-", digestOf(f.lineText(line))
}

func firstName(d *ast.GenDecl) string {
	if len(d.Specs) > 0 {
		switch spec := d.Specs[0].(type) {
		case *ast.TypeSpec:
			return spec.Name.Name
		case *ast.ValueSpec:
			return spec.Names[0].Name
		}
	}
	return "-"
}

func (f *file) lineText(line int) string {
	lines := strings.Split(string(f.data), "\n")
	if line < 1 || line > len(lines) {
		return ""
	}
	return lines[line-1]
}

func digestOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}
