package dev

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/config/environ"
)

// TestDevWarnsOfAnotherCluster also runs the printed remedy in a shell. It opens no connection.
func TestDevWarnsOfAnotherCluster(t *testing.T) {
	t.Parallel()
	profiles := filepath.Join(t.TempDir(), "profiles.yaml")
	const text = "current: prod\nprofiles: {prod: {brokers: prod.invalid:9092}, dev: {brokers: localhost:19092}}"
	if err := os.WriteFile(profiles, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	secure, err := NewDevSecurity(filepath.Join(t.TempDir(), "a b"), "127.0.0.1:19092")
	if err != nil {
		t.Fatal(err)
	}
	welcome := func(security *DevSecurity, vars []string) string {
		chosen, err := connect.Choices(environ.With(t.Context(), vars))
		if err != nil {
			t.Fatal(err)
		}
		o := devOptions{data: t.TempDir(), chosen: chosen, security: security}
		return o.welcome("127.0.0.1:19092", "127.0.0.1:19644", "")
	}

	for variable, want := range map[string]string{
		"OTHER=1":                       `the current profile "prod" (prod.invalid:9092)`,
		"VARVE_PROFILE=prod":            `profile "prod"`,
		"VARVE_BROKERS=127.0.0.1:29092": "VARVE_BROKERS (127.0.0.1:29092)",
		"VARVE_METADATA_URL=postgres://varve:hunter2@prod.invalid/varve": "VARVE_METADATA_URL",
		"VARVE_ADMIN_URL=https://prod.invalid:9644":                      "VARVE_ADMIN_URL",
		"VARVE_PROFILE=dev":             "",
		"VARVE_BROKERS=localhost:19092": "",
	} {
		for _, security := range []*DevSecurity{nil, secure} {
			vars := []string{connect.ProfilesFileEnv + "=" + profiles, variable}
			said := welcome(security, vars)
			_, remedy, warns := strings.Cut(said, "in their terminal:\n\n")
			if warns != (want != "") || !strings.Contains(said, want) || strings.Contains(said, "hunter2") {
				t.Fatalf("%s: want %q in %s", variable, want, said)
			}
			if !warns {
				continue
			}

			remedy, _, _ = strings.Cut(remedy, "\n")
			shell := exec.CommandContext(t.Context(), "/bin/sh", "-c", remedy+"; env")
			shell.Env = vars
			printed, err := shell.Output()
			vars = strings.Split(strings.TrimSpace(string(printed)), "\n")
			if err != nil || strings.Contains(welcome(security, vars), "WARNING") {
				t.Fatalf("%s: after %s: %v, %s", variable, remedy, err, printed)
			}

			cfg, err := new(connect.Flags).Read(environ.With(t.Context(), vars))
			if err != nil {
				t.Fatal(err)
			}
			if user, _ := cfg.Login(); (user == "admin") != (security != nil) || cfg.Brokers[0] != "127.0.0.1:19092" {
				t.Errorf("%s: after %s: user %q at %v", variable, remedy, user, cfg.Brokers)
			}
		}
	}
}
