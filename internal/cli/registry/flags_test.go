package registry

import (
	"strings"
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

func TestEmptyFlagsAreNotTakenAsAbsent(t *testing.T) {
	t.Parallel()
	// Each has a second mistake, so that it never connects.
	for _, args := range []string{"schema get __GLOBAL --schema=", "import --context="} {
		cmd := Command()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(strings.Fields(args))
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot be empty") {
			t.Errorf("%s: %v", args, err)
		}
	}
}
