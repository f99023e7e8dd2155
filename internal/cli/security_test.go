package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testpg"
)

// TestDeletingNobodyFails: an operator who mistypes a name must not believe that the user is locked
// out.
func TestDeletingNobodyFails(t *testing.T) {
	database := testpg.URL(t)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("wonder-land\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := runVarve(t, "security", "user", "create", "alice", "--url", database, "--password-file",
		password); err != nil {
		t.Fatal(out, err)
	}

	if out, err := runVarve(t, "security", "user", "delete", "alcie", "--url", database); err == nil ||
		!strings.Contains(err.Error(), `no user "alcie"`) {
		t.Errorf("%s%v", out, err)
	}
	if out, err := runVarve(t, "security", "user", "delete", "alice", "--url", database); err != nil {
		t.Errorf("%s%v", out, err)
	}
	if out, err := runVarve(t, "security", "user", "list", "--url", database); out != "" || err != nil {
		t.Errorf("%s%v", out, err)
	}
}
