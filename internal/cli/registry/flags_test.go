package registry

import (
	"testing"

	"varve/internal/registry/schema"
)

func TestReferencesWithColons(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a/b.proto", "urn:example:a"} {
		for _, subject := range []string{"money", ":.eu:money", ":.:money"} {
			want := schema.Reference{Name: name, Subject: subject, Version: 2}
			if got, _ := parseReference(inlineReference, name+":"+subject+":2"); got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	}
}

func FuzzParseReference(f *testing.F) {
	f.Add("a::.b:c:latest")
	f.Fuzz(func(t *testing.T, text string) {
		if r, ok := parseReference(inlineReference, text); ok && (r.Name == "" || r.Subject == "" || r.Version == 0) {
			t.Error(r)
		}
	})
}
