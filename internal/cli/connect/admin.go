package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"varve/cmd/varve/kafkaclient"
	"varve/console"
	"varve/internal/admin"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/configfile"
	"varve/internal/environ"
	"varve/internal/logging"
	"varve/internal/textfmt"
	"varve/metadata/postgres"
)

// An AdminFlags has the flags that say who does a task: the command itself, or a broker.
type AdminFlags struct {
	direct   PostgresFlags
	brokers  Flags
	adminURL string
}

func (p *AdminFlags) AddFlags(cmd *cobra.Command) {
	p.direct.AddFlags(cmd)
	p.brokers.AddFlags(cmd)
	AddAdminFlag(cmd, &p.adminURL)
}

func AddAdminFlag(cmd *cobra.Command, url *string) {
	cmd.Flags().StringVar(url, "admin-url", "", "HTTP port of a broker, as https://broker-1:9644 (default "+
		kafkaclient.DefaultAdminURL+" with the default --brokers) [env: VARVE_ADMIN_URL]")
}

// Run has a task done. text gets what is for people, and the outcome is printed if the format is
// one for programs. Flags count first, then the environment's Postgres, then its broker and a
// profile.
func (p *AdminFlags) Run(cmd *cobra.Command, t admin.Task, out output.Format, text io.Writer) error {
	ctx := cmd.Context()
	namesPostgres := p.direct.Config != "" || p.direct.URL != ""
	namesBroker := p.adminURL != "" || p.brokers.HasFlags()
	if namesPostgres && namesBroker {
		return errors.New("--config and --url ask Postgres; --admin-url and the flags of a connection ask a broker: " +
			"give one of them")
	}

	if namesPostgres || !namesBroker && environ.From(ctx).Get(configfile.EnvName("varve.metadata.url")) != "" {
		return p.direct.WithStore(ctx, func(cfg *config.Broker, store *postgres.Store) error {
			outcome, err := t.Do(ctx, admin.Environment{Cfg: cfg, Store: store, Log: logging.NewStderr(), Out: text, Caller: admin.Superuser{}})
			if err != nil {
				return err
			}
			return out.Print(cmd.OutOrStdout(), outcome)
		})
	}

	p.brokers.UseAdminURL(ctx, p.adminURL)
	var outcome json.RawMessage
	if err := p.brokers.Call(ctx, t, text, &outcome); err != nil {
		return err
	}
	return out.Print(cmd.OutOrStdout(), outcome)
}

// TablesOf returns where a command writes text that says no more than its JSON does.
func TablesOf(cmd *cobra.Command, out output.Format) io.Writer {
	if out.IsForPrograms() {
		return io.Discard
	}
	return cmd.OutOrStdout()
}

// UseAdminURL adds the flag --admin-url to a connection. The password of the current profile must
// not go to a port that a flag or the environment has named without it in mind.
func (c *Flags) UseAdminURL(ctx context.Context, url string) {
	if url != "" {
		c.X = append(c.X, "admin.url="+url)
	}
	if environ.From(ctx).Get(kafkaclient.EnvName("admin.url")) != "" {
		c.IgnoresCurrent = true
	}
}

// Call has a broker do a task. text gets what is for people, and outcome the result.
func (c *Flags) Call(ctx context.Context, t admin.Task, text io.Writer, outcome any) error {
	cfg, err := c.Read(ctx)
	if err != nil {
		return err
	}
	say := func(line string) { fmt.Fprintln(text, textfmt.Printable(line)) }
	return cfg.Call(ctx, console.APIRoot+t.Path(), t, say, outcome)
}
