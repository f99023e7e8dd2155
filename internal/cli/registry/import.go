package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/environ"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/importer"
)

const (
	importRetries    = 8 // take 25 seconds
	progressInterval = 10 * time.Second
)

const importLong = `Copy another registry's schemas, with their ids, versions and guids.

It copies all contexts, soft-deleted versions, compatibility settings, and the modes of subjects. The source is only
read. If anything conflicts, nothing is written. Run it again after an interruption, or to copy what is new.
A schema that Varve cannot parse is copied as text. The ids of what is left out are not given to new schemas.

The source never gets this cluster's login. --from-opt takes the user, pass, tls and oauth settings of -X.`

type importOptions struct {
	from     string
	context  string // empty: the default one
	settings []string
	exclude  []string
	plan     importer.Options
	review   output.Review
}

// An ImportResult is what varve registry import prints.
type ImportResult struct {
	importer.Summary
	Done bool `json:"done"` // false after a dry run or conflicts
}

func importCommand() *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import --from URL",
		Short: "Copy another registry's schemas, with their ids",
		Long:  importLong,
		Example: `  varve registry import --from http://old-registry:8081 --dry-run
  varve registry import --from https://old-registry --from-opt user=KEY --from-opt pass.file=secret.txt`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.StringVar(&o.from, "from", "", "URL of a registry with Confluent's REST API")
	flags.StringArrayVar(&o.settings, "from-opt", nil, "KEY=VALUE for the connection to the source, as with -X "+
		"[env: VARVE_FROM_USER, VARVE_FROM_PASS, VARVE_FROM_TLS_CA, ...]")
	flags.StringArrayVar(&o.exclude, "exclude", nil,
		"leave out the subjects that this `regexp` matches; may be repeated")
	flags.Func("context", "put the source's default context into the one with this `name`", func(text string) error {
		if text == "" { // an unset shell variable must not take ids of the default context
			return errors.New("it cannot be empty")
		}
		o.context = "." + strings.TrimPrefix(strings.Trim(text, ":"), ".")
		if scope, err := catalog.ParseScope(catalog.Qualify(o.context, "")); err != nil || catalog.IsSubject(scope) {
			return errors.New("take letters, digits, dots, hyphens and underscores")
		}
		return nil
	})
	flags.BoolVar(&o.plan.SkipInvalid, "skip-invalid", false,
		"leave out the versions that are too large, of an unknown type, or lack a reference")
	flags.Int32Var(&o.plan.ReserveIDs, "reserve-ids", 0,
		"give new schemas ids above this `id`, if the source hides subjects or has deleted some permanently")
	o.review.AddFlags(cmd)
	topic.AllowOneValue(cmd, "from", "context")
	require(cmd, "from")
	return withRegistry(cmd, o.run)
}

func (o *importOptions) openSource(ctx context.Context) (*client.Client, error) {
	// Unlike the default SCRAM, PLAIN may use the http that the user has named. OAuth settings override it.
	source := kafkaclient.Source{X: o.settings, Profile: map[string]string{"sasl.mechanism": "PLAIN"},
		Env: func(name string) (string, bool) {
			return environ.From(ctx).Lookup(strings.Replace(name, "VARVE_", "VARVE_FROM_", 1))
		}}
	cfg, err := source.Read()
	if err != nil {
		return nil, fmt.Errorf("--from-opt: %w", err)
	}
	c, err := connect.OpenRegistry(cfg, o.from)
	if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	c.Flag = "--from-opt"
	return c, nil
}

func (o *importOptions) run(ctx context.Context, r *run, _ []string) error {
	if o.plan.ReserveIDs < 0 || o.plan.ReserveIDs > catalog.MaxReservedID {
		return fmt.Errorf("--reserve-ids: take an id up to %d", catalog.MaxReservedID)
	}
	// An unset shell variable excludes nothing.
	exclude, err := output.AnyPattern(slices.DeleteFunc(o.exclude, func(text string) bool { return text == "" }))
	if err != nil {
		return fmt.Errorf("--exclude: %w", err)
	}

	from, err := o.openSource(ctx)
	if err != nil {
		return err
	}
	defer from.Close()
	from.Retries, r.registry.Retries = importRetries, importRetries

	source, err := importer.Read(ctx, from, exclude, r.progress("subjects read from the source"))
	if err != nil {
		return fmt.Errorf("reading the source: %w", err)
	}
	if o.context != "" {
		if source, err = source.Into(o.context); err != nil {
			return fmt.Errorf("--context: %w", err)
		}
	}
	target, err := importer.ReadTarget(ctx, r.registry, source, r.progress("subjects read from this registry"),
		r.progress("ids checked"))
	if err != nil {
		return fmt.Errorf("reading this registry: %w", err)
	}
	plan := importer.NewPlan(source, target, o.plan, r.progress("versions checked"))

	result := ImportResult{Summary: plan.Summary}
	if n := len(plan.Conflicts); n > 0 {
		return errors.Join(r.Print(r.cmd.OutOrStdout(), result, result.table()),
			fmt.Errorf("%s, so nothing was changed: resolve them, --skip-invalid versions, --exclude subjects, or "+
				"import into a --context", textfmt.Count(n, "conflict")))
	}
	if !o.review.DryRun && !plan.IsEmpty() {
		if err := o.review.AskAbout(r.cmd, r, result.table(), "Import? Ids cannot be taken back."); err != nil {
			return err
		}
		if err := plan.Run(ctx, r.registry, r.progress("changes")); err != nil {
			return fmt.Errorf("%w. Run the command again to go on: unfinished subjects stay in the mode IMPORT", err)
		}
	}
	result.Done = !o.review.DryRun
	return r.Print(r.cmd.OutOrStdout(), result, result.table())
}

func (r ImportResult) table() *textfmt.Table {
	t := &textfmt.Table{}
	for _, s := range r.Settings {
		t.Add(fmt.Sprintf("setting: %s: %s", cmp.Or(s.Subject, globalName), s.Text))
	}
	for _, w := range r.Warnings {
		t.Add(fmt.Sprintf("warning: %s: %s", w.Subject, w.Text))
	}
	for _, c := range r.Conflicts {
		t.Add(fmt.Sprintf("conflict: %s: %s", cmp.Or(c.Subject, globalName), c.Text))
	}
	layout := "%s: %s to import, %d already here, %d to soft-delete, %s to change"
	if r.Done {
		layout = "%s: %s imported, %d already here, %d soft-deleted, %s changed"
	}
	t.Add(fmt.Sprintf(layout, textfmt.Count(r.Subjects, "subject"), textfmt.Count(r.NewVersions, "version"),
		r.ExistingVersions, r.Deletions, textfmt.Count(len(r.Settings), "setting")))
	return t
}

// progress draws a bar on a terminal, and elsewhere prints a line now and then.
func (r *run) progress(units string) importer.Progress {
	out := r.cmd.ErrOrStderr()
	var bar *output.Progress
	last := time.Now()
	return func(done, total int) {
		if done == 1 {
			bar = output.NewProgress(out, output.IsTerminal(out), int64(total), units)
		}
		if bar.Add(1); done == total {
			bar.Clear()
		}
		if bar == nil && time.Since(last) > progressInterval {
			fmt.Fprintf(out, "%d of %d %s\n", done, total, units)
			last = time.Now()
		}
	}
}
