package dev

import (
	"strings"
	"testing"
)

// TestDevelopmentBrokersHaveTheirFilesAlone: the shell may have the settings of another cluster,
// which they must not join.
func TestDevelopmentBrokersHaveTheirFilesAlone(t *testing.T) {
	t.Setenv("VARVE_METADATA_URL", "postgres://production")
	t.Setenv("VARVE_LISTENERS", "PLAINTEXT://:9092")
	t.Setenv("VARVE_ELSE", "stays")
	env := strings.Join(ownEnvironment(t.Context()), "\n")
	if strings.Contains(env, "production") || strings.Contains(env, "LISTENERS") ||
		!strings.Contains(env, "VARVE_ELSE=stays") {
		t.Error(env)
	}
	if command := (&child{dir: "data"}).restartCommand(t.Context()); !strings.HasPrefix(command,
		"env -u VARVE_LISTENERS -u VARVE_METADATA_URL ") {
		t.Error(command)
	}
}
