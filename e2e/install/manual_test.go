//go:build e2e && linux

package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
)

// section returns the text below a heading of a page.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testcluster.Root(t), page))
	must(t, err)
	_, rest, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	own, _, _ := strings.Cut(rest, "\n## ")
	return own
}

var code = regexp.MustCompile("`([^`]+)`")

// row returns the commands in the second cell of the table row that begins with name, one to a
// line.
func row(t *testing.T, text, name string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, "\n| "+name+" | ")
	if !found {
		t.Fatalf("no row %q in:\n%s", name, text)
	}
	cell, _, _ := strings.Cut(rest, " |\n")
	return commandsIn(cell)
}

// commandsIn returns what a piece of a table has between backticks, one command to a line.
func commandsIn(cell string) string {
	var commands []string
	for _, match := range code.FindAllStringSubmatch(cell, -1) {
		commands = append(commands, strings.ReplaceAll(match[1], `\|`, "|"))
	}
	return strings.Join(commands, "\n")
}

// block returns the first run of indented lines in a text: the commands that it asks for.
func block(t *testing.T, text string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, "\n\n    ")
	if !found {
		t.Fatalf("no commands in:\n%s", text)
	}
	commands, _, _ := strings.Cut(rest, "\n\n")
	return commands
}
