package connect

import (
	"cmp"
	"context"
	"encoding/json"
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
	"varve/internal/httpapi"
	"varve/internal/store/postgres"
)

// An Admin runs admin operations: in this process as the superuser, or through a broker.
type Admin struct {
	Cluster *Cluster
	service *admin.Service // nil: ask the broker
	broker  *kafkaclient.Config
}

// IsLocal reports whether operations run in this process.
func (a Admin) IsLocal() bool { return a.service != nil }

// Admin calls do with the Admin that IsDirect chooses.
func (c *Cluster) Admin(ctx context.Context, do func(Admin) error) error {
	direct, err := c.IsDirect(ctx)
	if err != nil {
		return err
	}
	if direct {
		return c.Direct(ctx, func(cfg *config.Broker, store *postgres.Store) error {
			return do(Admin{Cluster: c, service: &admin.Service{Config: cfg, Store: store, Log: logging.NewStderr()}})
		})
	}
	a, err := c.AdminAPI(ctx)
	if err != nil {
		return err
	}
	return do(a)
}

// AdminAPI returns an Admin that asks a broker's HTTP port.
func (c *Cluster) AdminAPI(ctx context.Context) (Admin, error) {
	cfg, err := c.clientConfig()
	if err != nil {
		return Admin{}, err
	}
	a, err := c.locate(ctx, adminKind)
	if err != nil {
		return Admin{}, err
	}
	c.use(a)
	return Admin{Cluster: c, broker: kafkaclient.WithAdminURL(cfg, a.value)}, nil
}

// Do runs an operation, and discards its text. Who retries it must end at ErrPostgresMoved.
func Do[Req, Res any](ctx context.Context, a Admin, op httpapi.Operation[Req, Res], req Req) (result Res, err error) {
	if a.IsLocal() {
		result, err = op.Run(ctx, a.service, admin.Superuser{}, req, func(admin.Event) {})
		return result, a.Cluster.explainOutage(ctx, err)
	}
	err = op.Call(ctx, a.broker, req, func(string) {}, &result)
	return result, err
}

// Run runs an operation where the flags say. text gets what is for people, and the result is
// printed if the format is one for programs.
func Run[Req, Res any](cmd *cobra.Command, flags *Flags, op httpapi.Operation[Req, Res], req Req,
	out output.Format, text io.Writer) error {
	return flags.Admin(cmd.Context(), func(a Admin) (err error) {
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
