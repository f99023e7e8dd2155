package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/replication/bucketpath"
)

// A broker may learn of a new topic a moment after another one. The plan is retried for that long.
const (
	newTopicRetries = 20
	newTopicPause   = 100 * time.Millisecond
)

const alterConfigLong = `Change settings of topics. Durations may have the units ms, s, m (minutes), h, d, w and y.

If the change removes records or a table, a terminal shows what, and asks. It needs --allow-loss if the cause is a value
that you did not give, such as a shorter default after --delete retention.ms.`

// A ConfigEdit has the flags of the commands that change the settings of topics or groups.
type ConfigEdit struct {
	Set          map[string]string // after Parse
	Unset        []string
	ValidateOnly bool

	pairs []string
}

// AddFlags adds --set, --delete and --dry to a command.
func (e *ConfigEdit) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&e.pairs, "set", "s", nil, "KEY=VALUE to set; may be repeated")
	cmd.Flags().StringArrayVarP(&e.Unset, "delete", "d", nil,
		"key to set back to the cluster's default; may be repeated")
	cmd.Flags().BoolVar(&e.ValidateOnly, "dry", false, "only check whether the settings could be changed")
}

// Parse reads the flags, and returns the changes with nil for a deleted setting.
func (e *ConfigEdit) Parse() (map[string]*string, error) {
	values, err := ParseSettings("--set", e.pairs)
	if err != nil {
		return nil, err
	}
	e.Set = map[string]string{}
	for key, value := range values {
		e.Set[key] = *value
	}

	for _, key := range e.Unset {
		if values[key] != nil {
			return nil, fmt.Errorf("%s has both --set and --delete: give one of them", key)
		}
		values[key] = nil
	}
	if len(values) == 0 {
		return nil, errors.New("nothing to change: give --set KEY=VALUE or --delete KEY")
	}
	return values, nil
}

// An alterConfigOptions is one run of varve topic alter-config.
type alterConfigOptions struct {
	connect.ClientFlags
	review output.Review
	topics selection
	edit   ConfigEdit
}

func alterConfigCommand() *cobra.Command {
	var o alterConfigOptions
	cmd := &cobra.Command{
		Use:   "alter-config NAME...",
		Short: "Change settings of topics",
		Long:  alterConfigLong,
		Example: `  varve topic alter-config orders --set retention.ms=7d --set max.message.bytes=2000000
  varve topic alter-config orders --delete retention.ms
  varve topic alter-config -r 'logs-.*' --set retention.ms=1y --dry-run`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := o.edit.Parse(); err != nil {
				return err
			}
			return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				names, err := o.topics.names(ctx, admin, args)
				if err != nil {
					return err
				}
				return o.run(ctx, cmd, names)
			})
		},
	}

	o.AddFlags(cmd)
	o.review.AddFlags(cmd)
	o.review.AddAllowLossFlag(cmd)
	o.topics.addFlag(cmd)
	o.edit.AddFlags(cmd)
	return cmd
}

func (o *alterConfigOptions) run(ctx context.Context, cmd *cobra.Command, names []string) error {
	// The plan has only the topics for which the brokers accept the change.
	var valid []string
	refusals := map[string]error{}
	checked := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		refusals[name] = kafkaops.AlterTopicConfigs(ctx, o.Client, name, o.edit.Set, o.edit.Unset, true)
		if refusals[name] == nil {
			valid = append(valid, name)
		}
		return refusals[name]
	})
	p, err := o.plan(ctx, valid)
	if err != nil {
		return err
	}

	if o.edit.ValidateOnly && !o.review.DryRun {
		if err := p.Check(o.review.AllowLoss); err != nil {
			return err
		}
		return o.report(cmd, checked)
	}
	approved, err := o.review.Approve(cmd, o, o.Format, p)
	if err != nil {
		return err
	}
	if !approved {
		return FirstFailure("topic", checked)
	}

	outcomes := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		if refusals[name] != nil {
			return refusals[name]
		}
		return kafkaops.AlterTopicConfigs(ctx, o.Client, name, o.edit.Set, o.edit.Unset, false)
	})
	err = o.report(cmd, outcomes)
	if slices.Equal(outcomes, checked) && o.repeatsPlan(cmd, p) {
		for _, line := range p.Lines() {
			cmd.PrintErrln(textfmt.Printable(line))
		}
	}
	return err
}

// plan returns the consequences for topics that a broker has just found.
func (o *alterConfigOptions) plan(ctx context.Context, topics []string) (plan.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	for retries := 0; ; retries++ {
		p, err := kafkaops.PlanConfigsOfTopics(ctx, o.Client, topics, o.edit.Set, o.edit.Unset)
		if !errors.Is(err, kerr.UnknownTopicOrPartition) || retries == newTopicRetries {
			return p, err
		}
		wait.Sleep(ctx, newTopicPause)
	}
}

// repeatsPlan reports whether a plan that has run is printed: if it is about retention or removes something, and the
// user has not seen it yet.
func (o *alterConfigOptions) repeatsPlan(cmd *cobra.Command, p plan.Plan) bool {
	if o.IsForPrograms() {
		return false
	}
	if p.Removes() {
		return !o.review.Asks(cmd)
	}
	return slices.ContainsFunc([]string{"cleanup.policy", "retention.ms", "retention.bytes"}, func(name string) bool {
		_, isSet := o.edit.Set[name]
		return isSet || slices.Contains(o.edit.Unset, name)
	})
}

// report prints outcomes, and advice on the new settings.
func (o *alterConfigOptions) report(cmd *cobra.Command, outcomes []connect.Outcome) error {
	if err := o.PrintOutcomes(cmd, "TOPIC", outcomes); err != nil {
		return err
	}
	settings := map[string]*string{}
	for key, value := range o.edit.Set {
		settings[key] = &value
	}
	cmd.PrintErr(bucketpath.AdviceFor(settings))
	return nil
}

// FirstFailure returns the first error among the outcomes of a dry run. kind is what their names are, such as topic.
func FirstFailure(kind string, outcomes []connect.Outcome) error {
	for _, o := range outcomes {
		if !o.OK {
			return fmt.Errorf("%s %s: %s", kind, o.Name, o.Error)
		}
	}
	return nil
}
