package lint

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// manualIndex is the page that links to all others below docs.
const manualIndex = "docs/README.md"

var (
	// pageName matches a page of the manual in a message or comment, but not in a longer path or URL.
	pageName = regexp.MustCompile(`(?:^|[^\w/])(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	emptyRow = regexp.MustCompile(`^\|( *\|)+$`)
)

// checkIndex returns the pages among names to which the index has no link.
func checkIndex(index string, names []string) []Finding {
	linked := map[string]bool{manualIndex: true}
	for _, match := range link.FindAllStringSubmatch(index, -1) {
		page, _, _ := strings.Cut(match[1], "#")
		linked[path.Join("docs", page)] = true
	}

	var out []Finding
	for _, name := range names {
		if strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md" && !linked[name] {
			out = append(out, Finding{File: name, Line: 1, Rule: manual, What: manualIndex + " lacks this page"})
		}
	}
	return out
}

// checkTables returns the tables in a page of the manual that have no column headings.
func checkTables(name, text string) []Finding {
	if !strings.HasPrefix(name, "docs/") {
		return nil
	}

	var out []Finding
	for i, line := range strings.Split(text, "\n") {
		if emptyRow.MatchString(line) {
			out = append(out, Finding{File: name, Line: i + 1, Rule: manual,
				What: "give the table headings, or make it a list"})
		}
	}
	return out
}

// checkPageNames returns the pages and anchors that code or configuration names, and fsys lacks.
func checkPageNames(fsys fs.FS, name, text string) []Finding {
	var out []Finding
	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, "docs/") {
			continue
		}
		for _, match := range pageName.FindAllStringSubmatch(line, -1) {
			for _, broken := range checkLinks(fsys, "README.md", "]("+match[1]+")") {
				broken.File, broken.Line = name, i+1
				out = append(out, broken)
			}
		}
	}
	return out
}
