package catalog

import "testing"

func FuzzParseScope(f *testing.F) {
	for _, seed := range []string{"", "a", ":.", ":.:a", ":.x", ":.x:a:b", ":.::.x:a", ":*:", ":a:", GlobalScope} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		scope, err := ParseScope(raw)
		if err != nil {
			return
		}
		if again, err := ParseScope(scope); err != nil || again != scope || ContextOf(scope) != ContextOf(raw) {
			t.Errorf("%q became %q, and then %q, %v", raw, scope, again, err)
		}
	})
}
