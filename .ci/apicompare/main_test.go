package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/exp/apidiff"
)

// module has a public package p, which exports the type T of the internal package q in dir.
func module(t *testing.T, dir, internal, public string) *apidiff.Module {
	t.Helper()
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod":      {Data: []byte("module m\ngo 1.26\n")},
		dir + "/q.go": {Data: []byte("package q\ntype U int\n" + internal)},
		"p/p.go":      {Data: []byte("package p\nimport \"m/" + dir + "\"\ntype T = q.T\nvar V q.U\n" + public)},
	})
	if err != nil {
		t.Fatal(err)
	}
	m, err := read(root)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestChanges(t *testing.T) {
	t.Parallel()
	const released = "type T struct{ A int }\n"
	for name, c := range map[string]struct{ internal, public, want string }{
		"only moved":         {released, "", ""},
		"an internal name":   {released + "func F() {}", "", ""},
		"a function":         {released, "func F() {}", "+ ./p.F: added"},
		"an alias's field":   {"type T struct{ A, B int }", "", "T.B: added"},
		"an alias's method":  {released + "func (T) M() {}", "", "T.M: added"},
		"a field is removed": {"type T struct{}", "", "- ./p.T.A: removed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, current := module(t, "internal/q", released, ""), module(t, "internal/x/q", c.internal, c.public)
			got := strings.Join(changes(old, current), "\n")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
