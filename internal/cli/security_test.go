package cli_test

import (
	"testing"

	"varve/internal/test/testpg"
)

// TestDeletingNobodyFails: an operator who mistypes a name must not believe that the user is locked
// out.
func TestDeletingNobodyFails(t *testing.T) {
	t.Parallel()
	database := testpg.URL(t)
	password := writeText(t, "password", "wonder-land\n")
	mustSay(t, "", words("security user create alice --url", database, "--password-file", password)...)
	mustRefuse(t, `no user "alcie"`, words("security user delete alcie --url", database)...)
	mustSay(t, "", words("security user delete alice --url", database)...)
	if out, err := runVarve(t, "security", "user", "list", "--url", database); out != "" || err != nil {
		t.Errorf("%s%v", out, err)
	}
}
