package lint

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestManual(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, file, text string
		want             string // "": nothing is found
	}{
		{"an indexed page", "docs/reference/a.md", "| a | b |\n|---|---|\n", ""},
		{"another page", "docs/a.md", "# A\n", "docs/README.md lacks this page"},
		{"no headings", "docs/reference/a.md", "| | |\n|---|---|\n", "give the table headings"},
		{"a page in code", "x.go", "package x // See docs/README.md#tasks.\n", ""},
		{"no such anchor", "x.go", "package x\nconst s = \"docs/README.md#jobs\"\n", "x.go:2: link"},
		{"no such page", "x.yaml", "# docs/b.md\n", "docs/b.md is not there"},
		{"another site", "x.yaml", "# https://example.com/docs/b.md\n", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			found, err := Check(fstest.MapFS{manualIndex: {Data: []byte("## Tasks\n\n[A](reference/a.md#x)\n")},
				c.file: {Data: []byte(c.text)}}, []string{c.file})
			switch {
			case err != nil:
				t.Fatal(err)
			case c.want == "" && len(found) > 0:
				t.Error(found)
			case c.want != "" && (len(found) != 1 || !strings.Contains(found[0].String(), c.want)):
				t.Errorf("found %v, want %s", found, c.want)
			}
		})
	}
}
