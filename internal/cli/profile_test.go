package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/config/environ"
	"varve/internal/test/testcli"
)

// TestProfiles: a person keeps two clusters apart. Nobody else can read the passwords, and no
// command prints one.
func TestProfiles(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "varve", "profiles.yaml")
	setenv(t, connect.ProfilesFileEnv, path)
	mustSay(t, "current", words("profile create staging -s brokers=staging.invalid")...)
	mustSay(t, "current", words("profile create prod -s brokers=prod.invalid -s user=alice -s pass=wonder-land")...)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}

	mustRefuse(t, "exists", words("profile create prod")...)
	mustRefuse(t, "KEY is one of", words("profile set tls.enable=true")...)
	mustRefuse(t, "take true or false", words("profile set tls.enabled=yes")...)
	mustRefuse(t, `no profile "pord"`, words("profile use pord")...)
	mustSay(t, "prod true prod.invalid alice\nstaging false staging.invalid -\n", "profile", "list")
	mustSay(t, "pass [hidden]\n", "profile", "print")
	mustSay(t, `"pass": "[hidden]"`, words("profile list --format json")...)

	for _, c := range []struct {
		flags connect.Flags
		env   string
		want  string // brokers and user
	}{
		{connect.Flags{}, "", "[prod.invalid:9092] alice"},
		{connect.Flags{}, "VARVE_USER=bob", "[prod.invalid:9092] bob"},
		{connect.Flags{}, "VARVE_PROFILE=staging", "[staging.invalid:9092] "},
		{connect.Flags{Profile: "staging"}, "VARVE_BROKERS=other.invalid", "[staging.invalid:9092] "},
		{connect.Flags{Profile: "prod", Brokers: "other.invalid"}, "VARVE_USER=bob", "[other.invalid:9092] alice"},
		// Other brokers do not get the login of a profile that nobody has asked for.
		{connect.Flags{Brokers: "other.invalid"}, "", "[other.invalid:9092] "},
		{connect.Flags{X: []string{"brokers=other.invalid"}}, "VARVE_PROFILE=prod", "[other.invalid:9092] "},
		{connect.Flags{}, "VARVE_BROKERS=other.invalid", "[other.invalid:9092] "},
	} {
		t.Run(c.want, func(t *testing.T) {
			if name, value, isSet := strings.Cut(c.env, "="); isSet {
				setenv(t, name, value)
			}
			cfg, err := c.flags.Read(environ.With(t.Context(), testcli.Environment(t)))
			check(t, err)
			if user, _ := cfg.Login(); fmt.Sprint(cfg.Brokers, " ", user) != c.want {
				t.Errorf("%+v with %s: %v as %q", c.flags, c.env, cfg.Brokers, user)
			}
		})
	}

	mustSay(t, "deleted", words("profile delete prod")...)
	mustRefuse(t, "no profile is in use", "profile", "print")
	mustSay(t, "staging", words("profile use staging")...)

	setenv(t, connect.ProfilesFileEnv, writeText(t, "profiles.yaml", "profiles:\n  prod: wonder\n"))
	if _, err := runVarve(t, "profile", "list"); !strings.Contains(fmt.Sprint(err), "line 2") ||
		strings.Contains(fmt.Sprint(err), "wonder") {
		t.Error(err)
	}
}
