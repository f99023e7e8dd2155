package topic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaclient"
	"varve/internal/client/kafkaops/topiccopy"
	"varve/internal/config/environ"
)

type copyOptions struct {
	connect.ClientFlags
	target  kafkaclient.Source
	appends bool
}

func topicCopyCommand() *cobra.Command {
	var o copyOptions
	cmd := &cobra.Command{
		Use:   "copy SOURCE TARGET",
		Short: "Copy the committed records of a topic into another, also in another cluster",
		Long: `Copy the committed records of a topic into the same partitions of another, with their timestamps.
A missing target is created. Nothing else may write to it meanwhile.

Repeat the command after an interruption, or to copy what is new: it goes on where the last run has ended. The exit
status is 1 if the target lacks anything, as behind an open transaction.`,
		Example: `  varve topic copy orders orders-copy
  varve topic copy orders orders --to-brokers staging:9092 --to-opt user=ann --to-opt pass.file=secret.txt`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, names []string) error { return o.run(cmd, names[0], names[1]) },
	}

	o.AddFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&o.target.Brokers, "to-brokers", "", "brokers of the target, if it is in another cluster")
	flags.StringArrayVar(&o.target.X, "to-opt", nil, "KEY=VALUE for the connection to these, as with -X "+
		"[env: VARVE_TO_USER, VARVE_TO_PASS, VARVE_TO_TLS_CA, ...]")
	flags.BoolVar(&o.appends, "append", false, "write behind the records that the target has from elsewhere")
	return cmd
}

func (o *copyOptions) run(cmd *cobra.Command, source, target string) error {
	if o.target.Brokers == "" && (len(o.target.X) > 0 || cmd.Flags().Changed("to-brokers")) {
		return errors.New("another cluster needs its addresses in --to-brokers")
	}
	if err := o.Check(); err != nil {
		return err
	}
	ctx, findsNewLeaders := cmd.Context(), kgo.MetadataMinAge(100*time.Millisecond)
	from, err := o.Open(ctx, findsNewLeaders)
	if err != nil {
		return err
	}
	defer from.Close()
	to := from
	if o.target.Brokers != "" {
		if to, err = o.openTarget(ctx, findsNewLeaders); err != nil {
			return fmt.Errorf("--to-brokers: %w", err)
		}
		defer to.Close()
	}

	out := cmd.ErrOrStderr()
	progress := output.NewProgress(out, output.IsTerminal(out), output.UnknownTotal, "records")
	results, err := topiccopy.Run(ctx, topiccopy.Options{Source: topiccopy.Topic{Client: from, Name: source},
		Target: topiccopy.Topic{Client: to, Name: target}, Append: o.appends, Progress: progress.Add})
	progress.Clear()
	if err != nil {
		return err
	}

	table := &textfmt.Table{Header: []string{"PARTITION", "COPIED", "NEXT-OFFSET", "ERROR"}, Wide: []string{"ERROR"}}
	for _, p := range results {
		table.Add(p.Partition, p.Copied, textfmt.OrDash(p.NextOffset), p.Error)
		if p.Error != "" {
			table.Wide, err = nil, errors.New("the copy is incomplete")
		}
	}
	return errors.Join(o.Print(cmd.OutOrStdout(), results, table), err)
}

// openTarget connects to the other cluster, which never gets this one's login.
func (o *copyOptions) openTarget(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	o.target.Env = func(name string) (string, bool) {
		return environ.From(ctx).Lookup(strings.Replace(name, "VARVE_", "VARVE_TO_", 1))
	}
	cfg, err := o.target.Read()
	if err != nil {
		return nil, err
	}
	return cfg.Connect(ctx, options...)
}
