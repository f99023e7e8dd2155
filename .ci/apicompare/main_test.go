package main

import (
	"go/types"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"golang.org/x/exp/apidiff"
)

// module has a public package p, which exports the type T of the internal package q in dir.
func module(t *testing.T, dir, internal, public string) *apidiff.Module {
	t.Helper()
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod":      {Data: []byte("module m\ngo 1.27\n")},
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
	const (
		plain  = "type T struct{ A int }\n"
		open   = "type T interface{ A() }\n"
		sealed = "type T interface{ a() }\n"
	)
	type source struct{ internal, public string }
	for name, c := range map[string]struct {
		old, current source
		want         string
	}{
		"only moved":         {source{plain, ""}, source{plain, ""}, ""},
		"an internal name":   {source{plain, ""}, source{plain + "func F() {}", ""}, ""},
		"an unexported name": {source{plain, ""}, source{plain, "func f() {}"}, ""},
		"a function":         {source{plain, ""}, source{plain, "func F() {}"}, "+ ./p.F: added"},
		"a constant":         {source{plain, ""}, source{plain, "const C = 1"}, "+ ./p.C: added"},
		"a type":             {source{plain, ""}, source{plain, "type S struct{ A int }"}, "+ ./p.S: added"},

		"a field":            {source{plain, "type S struct{}"}, source{plain, "type S struct{ A int }"}, ""},
		"a method":           {source{plain, "type S int"}, source{plain, "type S int\nfunc (*S) M() {}"}, ""},
		"an alias's field":   {source{plain, ""}, source{"type T struct{ A, B int }", ""}, ""},
		"an alias's method":  {source{plain, ""}, source{plain + "func (T) M() {}", ""}, ""},
		"a field is removed": {source{plain, ""}, source{"type T struct{}", ""}, "- ./p.T.A: removed"},

		"an interface's method": {source{plain, "type I interface{}"}, source{plain, "type I interface{ M() }"},
			"- ./p.I.M: added"},
		"an aliased interface's method": {source{open, ""}, source{"type T interface{ A(); M() }", ""},
			"- ./internal/x/q.m/p.T.M: added"}, // .ci/apidiff drops the first package
		"a sealed interface's method": {source{sealed, ""}, source{"type T interface{ a(); M() }", ""},
			"- ./p.T.M: added"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := module(t, "internal/q", c.old.internal, c.old.public)
			current := module(t, "internal/x/q", c.current.internal, c.current.public)
			got := changes(old, current)
			if c.want == "" && len(got) > 0 || c.want != "" && !slices.Contains(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestANewPackageIsReported(t *testing.T) {
	t.Parallel()
	old, current := module(t, "internal/q", "type T int", ""), module(t, "internal/q", "type T int", "")
	current.Packages = append(current.Packages, types.NewPackage("m/r", "r"))

	got := changes(old, current)
	if want := []string{"+ package m/r: added"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
