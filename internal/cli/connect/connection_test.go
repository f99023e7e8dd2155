package connect

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestWarnsOfIgnoredTLSSettings: a file that has only forgotten security.protocol still works, as
// with Kafka's tools, but not silently.
func TestWarnsOfIgnoredTLSSettings(t *testing.T) {
	t.Parallel()
	var flags Flags
	var stderr strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&stderr)
	flags.AddFlags(cmd)

	flags.Settings = filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(flags.Settings, []byte("ssl.truststore.location=ca.pem\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := flags.Read(t.Context()); err != nil || !strings.Contains(stderr.String(), "not encrypted") {
		t.Errorf("%v; stderr has %q", err, &stderr)
	}
}
