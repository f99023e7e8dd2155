package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/test/testcli"
)

// TestDevWarnsOfTheCurrentProfile: somebody who follows a tutorial would otherwise try it on that cluster.
func TestDevWarnsOfTheCurrentProfile(t *testing.T) {
	testcli.UseProcesses(t)
	t.Parallel()
	profiles := writeText(t, "profiles.yaml", "current: prod\nprofiles: {prod: {brokers: prod.invalid:9092}}")
	setenv(t, connect.ProfilesFileEnv, profiles)

	data := filepath.Join(t.TempDir(), "data")
	p := testcli.StartProgram(t, words("dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --data", data)...)
	p.Await(t, `WARNING: your commands do not go to this broker, but follow the current profile "prod"`)
	p.Stop(t)
}

// TestTutorialsAskBeforeTheyRemove: a reader's commands may go to another cluster than that of varve dev.
func TestTutorialsAskBeforeTheyRemove(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/tutorials/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no tutorials: %v", err)
	}

	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(t, err)
		if strings.Contains(string(text), "--no-confirm") {
			t.Errorf("%s has --no-confirm: let the command ask", page)
		}
	}
}
