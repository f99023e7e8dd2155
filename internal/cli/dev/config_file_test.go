package dev

import (
	"strings"
	"testing"

	"varve/internal/config/environ"
)

// TestDevelopmentBrokersHaveTheirFilesAlone: the shell may have the settings of another cluster,
// which they must not join.
func TestDevelopmentBrokersHaveTheirFilesAlone(t *testing.T) {
	t.Parallel()
	ctx := environ.With(t.Context(),
		[]string{"VARVE_METADATA_URL=postgres://production", "VARVE_LISTENERS=PLAINTEXT://:9092", "VARVE_ELSE=stays"})
	env := strings.Join(ownEnvironment(ctx), "\n")
	if strings.Contains(env, "production") || strings.Contains(env, "LISTENERS") ||
		!strings.Contains(env, "VARVE_ELSE=stays") {
		t.Error(env)
	}
	if command := (&child{dir: "data"}).restartCommand(ctx); !strings.HasPrefix(command,
		"env -u VARVE_LISTENERS -u VARVE_METADATA_URL ") {
		t.Error(command)
	}
}
