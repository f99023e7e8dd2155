package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/base/logging"
	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaclient"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/httpapi"
	"varve/internal/store/postgres"
)

// An AdminFlags has the flags that say who runs an admin operation: the command itself, or a broker.
type AdminFlags struct {
	FindURL bool // without --admin-url, ask the brokers for it

	direct   PostgresFlags
	brokers  Flags
	adminURL string
}

// AddFlags adds the flags to a command.
func (p *AdminFlags) AddFlags(cmd *cobra.Command) {
	p.direct.AddFlags(cmd)
	p.brokers.AddFlags(cmd)
	AddAdminFlag(cmd, &p.adminURL)
}

// AddAdminFlag adds --admin-url to a command.
func AddAdminFlag(cmd *cobra.Command, url *string) {
	cmd.Flags().StringVar(url, "admin-url", "", "HTTP port of a broker, as https://broker-1:9644 (default "+
		kafkaclient.DefaultAdminURL+" with the default --brokers) [env: VARVE_ADMIN_URL]")
}

// An Admin runs admin operations: in this process as the superuser, or through a broker.
type Admin struct {
	service *admin.Service // nil: ask the broker
	broker  *kafkaclient.Config
}

// IsLocal reports whether operations run in this process.
func (a Admin) IsLocal() bool { return a.service != nil }

// With calls f with the Admin that the flags choose. Flags count first, then the environment's
// Postgres, then its broker and a profile.
func (p *AdminFlags) With(ctx context.Context, f func(Admin) error) error {
	namesPostgres := p.direct.Config != "" || p.direct.URL != ""
	namesBroker := p.adminURL != "" || p.brokers.HasFlags()
	if namesPostgres && namesBroker {
		return errors.New("--config and --url ask Postgres; --admin-url and the flags of a connection ask a broker: " +
			"give one of them")
	}

	if namesPostgres || !namesBroker && environ.From(ctx).Get(configfile.EnvName("varve.metadata.url")) != "" {
		return p.direct.WithStore(ctx, func(cfg *config.Broker, store *postgres.Store) error {
			return f(Admin{service: &admin.Service{Config: cfg, Store: store, Log: logging.NewStderr()}})
		})
	}

	p.brokers.UseAdminURL(ctx, p.adminURL)
	broker, err := p.brokers.Read(ctx)
	if err != nil {
		return err
	}
	if p.FindURL {
		if _, err := broker.FindAdminURL(ctx); err != nil {
			return err
		}
	}
	return f(AdminAt(broker))
}

// AdminAt returns an Admin that asks the HTTP port of a connection.
func AdminAt(broker *kafkaclient.Config) Admin { return Admin{broker: broker} }

// Do runs an operation, and discards its text.
func Do[Req, Res any](ctx context.Context, a Admin, op httpapi.Operation[Req, Res], req Req) (result Res, err error) {
	if a.IsLocal() {
		return op.Run(ctx, a.service, admin.Superuser{}, req, func(admin.Event) {})
	}
	err = op.Call(ctx, a.broker, req, func(string) {}, &result)
	return result, err
}

// Run runs an operation where the flags say. text gets what is for people, and the result is
// printed if the format is one for programs.
func Run[Req, Res any](cmd *cobra.Command, flags *AdminFlags, op httpapi.Operation[Req, Res], req Req,
	out output.Format, text io.Writer) error {
	return flags.With(cmd.Context(), func(a Admin) (err error) {
		p := eventPrinter{text: text, terminal: cmd.ErrOrStderr()}
		var result any
		if a.IsLocal() {
			result, err = op.Run(cmd.Context(), a.service, admin.Superuser{}, req, p.print)
		} else {
			result = new(json.RawMessage) // keeps the fields that a newer broker adds
			err = op.Call(cmd.Context(), a.broker, req, p.say, result)
		}
		if p.bar != nil {
			_ = p.bar.Finish() // it only draws
		}
		if err := cmp.Or(err, p.err); err != nil {
			return err
		}
		return out.Print(cmd.OutOrStdout(), result)
	})
}

// An eventPrinter prints the lines of an operation, and a bar while it copies.
type eventPrinter struct {
	text, terminal io.Writer
	bar            *progressbar.ProgressBar
	err            error // of the first write that has failed
}

func (p *eventPrinter) say(line string) {
	_, err := fmt.Fprintln(p.text, textfmt.Printable(line))
	p.err = cmp.Or(p.err, err)
}

func (p *eventPrinter) print(e admin.Event) {
	if e.Copy == nil {
		p.say(e.Text)
		return
	}
	if p.bar == nil {
		p.bar = output.NewBytesBar(p.terminal, e.Copy.TotalBytes)
	}
	_ = p.bar.Set64(e.Copy.Bytes) // it only draws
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

// GroupOffsets has a broker read the offsets of a group from a backup.
func (c *Flags) GroupOffsets(ctx context.Context, req admin.OffsetsRequest) (*admin.GroupOffsetsAt, error) {
	broker, err := c.Read(ctx)
	if err != nil {
		return nil, err
	}
	return Do(ctx, Admin{broker: broker}, httpapi.GroupOffsets, req)
}
