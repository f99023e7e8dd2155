// Package connect resolves flags, the environment and profiles to a connection: to brokers, to the
// admin API, or to Postgres.
package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/base/urls"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/environ"
)

// Flags have the flags of commands that ask brokers as any client does.
type Flags struct {
	Brokers  string
	X        []string
	Settings string // path of client.properties
	Profile  string

	RegistryURL string // of AddRegistryFlag

	IgnoresCurrent bool // only a profile that is named counts

	cmd *cobra.Command // prints warnings; nil: the flags belong to no command
}

// AddFlags adds the flags to a command.
func (c *Flags) AddFlags(cmd *cobra.Command) {
	c.AddOwnFlags(cmd)
	cmd.Flags().StringVar(&c.Settings, "command-config", "",
		"client.properties or kcat.conf with how to log in to the brokers")
}

// AddOwnFlags adds the flags that Kafka's tools do not have.
func (c *Flags) AddOwnFlags(cmd *cobra.Command) {
	c.cmd = cmd
	cmd.Flags().StringVar(&c.Brokers, "brokers", "", "addresses of brokers, HOST:PORT[,HOST:PORT...] (default "+
		kafkaclient.DefaultBrokers+") [env: VARVE_BROKERS]")
	cmd.Flags().StringArrayVarP(&c.X, "X", "X", nil,
		"a setting of the connection, as in -X tls.ca=ca.pem -X user=alice -X pass.file=FILE; see docs/cli.md "+
			"[env: VARVE_TLS_CA, VARVE_USER, VARVE_PASS, ...]")
	cmd.Flags().StringVar(&c.Profile, "profile", "", "take the connection from this profile [env: "+ProfileEnv+"]")
}

// HasFlags returns true if a flag says something about the connection.
func (c *Flags) HasFlags() bool {
	return c.Brokers != "" || len(c.X) > 0 || c.Settings != "" || c.Profile != ""
}

// Open returns a client of the brokers, one of which has responded. The caller closes it.
func (c *Flags) Open(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	cfg, err := c.Read(ctx)
	if err != nil {
		return nil, err
	}
	return cfg.Connect(ctx, options...)
}

// Read returns what flags, files, the environment and a profile say about the connection.
func (c *Flags) Read(ctx context.Context) (*kafkaclient.Config, error) {
	source := kafkaclient.Source{Brokers: c.Brokers, X: c.X, Env: environ.From(ctx).Lookup}
	if c.Settings != "" && c.Profile != "" {
		return nil, errors.New("--command-config and --profile both say how to log in: give one of them")
	}
	if c.Settings != "" {
		set, err := ReadClientProperties(c.Settings)
		if err != nil {
			return nil, fmt.Errorf("--command-config %s: %w", c.Settings, err)
		}
		source.File = set
	}

	if err := c.findProfile(ctx, &source); err != nil {
		return nil, err
	}
	cfg, err := source.Read()
	if err == nil && cfg.Warning != "" && c.cmd != nil {
		c.cmd.PrintErrln("warning:", cfg.Warning)
	}
	return cfg, err
}

// findProfile puts the profile that counts into source, if one does.
func (c *Flags) findProfile(ctx context.Context, source *kafkaclient.Source) error {
	// The password of a profile must not go to brokers that somebody has named without it in mind.
	isAddress := func(x string) bool { return strings.HasPrefix(x, "brokers=") || strings.HasPrefix(x, "admin.url=") }
	namesBrokers := c.Brokers != "" || c.Settings != "" || slices.ContainsFunc(c.X, isAddress)
	name := c.Profile
	if name == "" && !namesBrokers {
		name = environ.From(ctx).Get(ProfileEnv)
	}
	if name == "" && (namesBrokers || c.IgnoresCurrent || environ.From(ctx).Get(kafkaclient.EnvName("brokers")) != "") {
		return nil
	}

	all, err := ReadProfiles(ctx)
	if err != nil {
		return err
	}
	if name == "" {
		source.ProfileName, source.Profile = all.Current, all.Profiles[all.Current]
		return nil
	}
	source.ProfileName, source.OnlyProfile = name, true
	source.Profile, err = all.Find(name)
	return err
}

// FlagsAgain returns the flags of the connection for a command line, each after a space. Secrets
// are left out.
func (c *Flags) FlagsAgain() string {
	var line strings.Builder
	for _, flag := range [][2]string{{"--brokers", c.Brokers}, {"--command-config", c.Settings},
		{"--profile", c.Profile}} {
		if flag[1] != "" {
			fmt.Fprintf(&line, " %s %s", flag[0], textfmt.ShellWord(flag[1]))
		}
	}
	for _, x := range c.X {
		switch key, value, _ := strings.Cut(x, "="); {
		case key == "pass":
			x = "pass=PASSWORD"
		case kafkaclient.IsSecret(key):
			x = key + "=SECRET"
		default:
			x = key + "=" + urls.Redact(value)
		}
		fmt.Fprintf(&line, " -X %s", textfmt.ShellWord(x))
	}
	return line.String()
}
