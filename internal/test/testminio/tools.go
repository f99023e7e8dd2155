package testminio

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// ToolDir returns where testdata/stores/stores.sh installs mc and rclone. A file manager is called mc, too.
func ToolDir() string {
	home, _ := os.UserHomeDir() // without one, no tool is found
	return filepath.Join(cmp.Or(os.Getenv("VARVE_STORES"), home+"/.cache/varve-stores"), "mc/bin")
}

// Tool returns the path of mc or rclone, or ends the test.
func Tool(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(ToolDir(), name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: testdata/stores/stores.sh installs it", err)
	}
	return path
}

// ClientAlias returns the variable of the environment by which mc knows the server under a name.
func (s *Server) ClientAlias(name string) string {
	return fmt.Sprintf("MC_HOST_%s=http://%s:%s@%s", name, s.AccessKey, s.SecretKey, s.Endpoint)
}
