package cli_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config/feature"
	"varve/internal/test/testpg"
)

// TestTerminalIsAskedFirst has the commands that need no broker. Each finds its work undone after a no.
func TestTerminalIsAskedFirst(t *testing.T) {
	t.Parallel()
	setenv(t, connect.ProfilesFileEnv, filepath.Join(t.TempDir(), "profiles.yaml"))
	setenv(t, "VARVE_NEW_PASS", "secret")
	url := testpg.URL(t)
	testpg.Connect(t, url).Exec(t, `INSERT INTO broker_config (broker_id, name, value) VALUES (-2, $1, '3')`,
		feature.Name)
	database := " --url " + url
	mustSay(t, "created", words("security user create ann"+database)...)
	mustSay(t, "created", words("profile create old -s user=ann")...)

	for _, c := range []struct{ line, want string }{
		{"security user create ann" + database, "removes the old password"},
		{"security user delete ann" + database, "from --url"},
		{"cluster upgrade" + database, "removes the way back"},
		{"profile delete old", "removes profile old, with its settings: user"},
	} {
		shown, err := onTerminal(t, "n\n", words(c.line)...)
		if !errors.Is(err, output.ErrDeclined) || !strings.Contains(shown, c.want) {
			t.Fatalf("%s: %v, want %q in\n%s", c.line, err, c.want, shown)
		}
		shown, err = onTerminal(t, "y\n", words(c.line)...)
		if err != nil || !strings.Contains(shown, c.want) {
			t.Fatalf("%s: %v, want %q in\n%s", c.line, err, c.want, shown)
		}
	}
}
