//go:build e2e

package upgrade

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestCommandLines gives the new build every sub-command of a release with all of its flags:
// scripts call them.
func TestCommandLines(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		lines := commandLines(t, r.program(t))
		words := 0
		for _, line := range lines {
			words += len(line)
			// --help at the end: the flags are read, and nothing else happens.
			if code, _, said := run(t, testcluster.Binary(t), append(slices.Clone(line), "--help")...); code != 0 {
				t.Errorf("varve %s: exit status %d\n%s", strings.Join(line, " "), code, said)
			}
		}
		if len(lines) < 10 || words < 50 {
			t.Errorf("the release has more sub-commands and flags than these: %q", lines)
		}
		t.Logf("%d sub-commands, %d words", len(lines), words)
	})
}

var (
	subCommand = regexp.MustCompile(`(?m)^  ([a-z-]+) +\S`)
	flagLine   = regexp.MustCompile(`(?m)^ +(?:-\w, )?--([a-z-]+)(?: (\w+))?  +\S`)
)

// flagValues are values for the types of flags that the help names, or for one flag of a type.
var flagValues = map[string]string{"int": "1", "int16": "1", "int32": "1", "int32Slice": "1", "float": "1",
	"string": "x", "strings": "x", "stringArray": "x", "duration": "1s", "int64Slice": "1", "name": "x",
	"regexp": "x", "version": "1", "percentage": "5%", "id": "1", "MB": "1",
	"HOST": "x", "STEP": "add", "FILE": "x",
	"--level value": "FULL", "--policy value": "LENIENT", "--mode value": "IMPORT"}

// commandLines asks a program's help for the sub-commands below a path, each with all of its flags.
func commandLines(t *testing.T, program string, path ...string) (lines [][]string) {
	t.Helper()
	code, help, said := run(t, program, append(slices.Clone(path), "--help")...)
	if code != 0 {
		t.Fatalf("varve %v --help: exit status %d\n%s", path, code, said)
	}
	lines = append(lines, append(slices.Clone(path), allFlags(t, path, help)...))

	_, below, _ := strings.Cut(help, "\nAvailable Commands:\n")
	below, _, _ = strings.Cut(below, "\n\n")
	for _, sub := range subCommand.FindAllStringSubmatch(below, -1) {
		if sub[1] != "help" {
			lines = append(lines, commandLines(t, program, append(slices.Clone(path), sub[1])...)...)
		}
	}
	return lines
}

// allFlags returns the flags that the help of a sub-command names, each with a value if it takes
// one.
func allFlags(t *testing.T, path []string, help string) (words []string) {
	t.Helper()
	_, flags, _ := strings.Cut(help, "\nFlags:\n")
	for _, flag := range flagLine.FindAllStringSubmatch(flags, -1) {
		name := "--" + flag[1]
		kind := flag[2]
		if name == "--help" {
			continue
		}
		words = append(words, name)
		if kind == "" {
			continue
		}
		value := cmp.Or(flagValues[name+" "+kind], flagValues[kind])
		if value == "" {
			t.Errorf("varve %v %s: give its type %s a value in flagValues", path, name, kind)
		}
		words = append(words, value)
	}
	return words
}
