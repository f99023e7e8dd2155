package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
)

// A BrokerSetting is a value of a setting or a logger, with the brokers that have it.
type BrokerSetting struct {
	Key       string  `json:"key"`
	Value     *string `json:"value"` // nil: sensitive, or not set
	Source    string  `json:"source"`
	Sensitive bool    `json:"sensitive"`
	ReadOnly  bool    `json:"read_only"`
	Brokers   []int32 `json:"brokers"`
}

func (s BrokerSetting) text() string {
	if s.Sensitive {
		return "[hidden]"
	}
	return textfmt.OrDash(s.Value)
}

// configOptions serve cluster config and cluster loggers, which are two resources of one API.
type configOptions struct {
	connect.ClientFlags
	kind   kmsg.ConfigResourceType
	broker int32
	dry    bool
	review output.Review // of settings; loggers have none
}

func addConfigFlags(cmd *cobra.Command, kind kmsg.ConfigResourceType) *configOptions {
	o := &configOptions{kind: kind}
	o.AddFlags(cmd)
	cmd.Flags().Int32Var(&o.broker, "node-id", -1, "only the broker with this id")
	topic.AllowOneValue(cmd, "node-id")
	return o
}

func configCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Show and change the settings of running brokers"}
	cmd.AddCommand(configGetCommand(), configSetCommand(),
		configListCommand(kmsg.ConfigResourceTypeBroker, "List the live brokers' settings, and where each comes from"),
		configUnsetCommand(kmsg.ConfigResourceTypeBroker, "KEY", "Remove what varve cluster config set has set"))
	return cmd
}

func configListCommand(kind kmsg.ConfigResourceType, short string) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: short, Aliases: []string{"ls"}, Args: cobra.NoArgs}
	o := addConfigFlags(cmd, kind)
	filters := cmd.Flags().StringArray("filter", nil,
		"only names in which this regular expression is found; may be repeated")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		pattern, err := output.AnyPattern(*filters)
		if err != nil {
			return fmt.Errorf("--filter: %w", err)
		}
		return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
			settings, err := o.describe(ctx, admin, func(key string) bool {
				return pattern == nil || pattern.MatchString(key)
			})
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), settings, settingsTable(settings))
		})
	}
	return cmd
}

func configGetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "get KEY",
		Short:   "Print the value of a setting, or a table if the live brokers differ",
		Example: `  varve cluster config get log.retention.ms`,
		Args:    cobra.ExactArgs(1),
	}
	o := addConfigFlags(cmd, kmsg.ConfigResourceTypeBroker)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
			found, err := o.describe(ctx, admin, func(key string) bool { return key == args[0] })
			switch {
			case err != nil:
				return err
			case len(found) == 0:
				return fmt.Errorf("the brokers have no setting %q: see varve cluster config list", args[0])
			case o.IsWide(), slices.ContainsFunc(found, func(s BrokerSetting) bool {
				return s.text() != found[0].text()
			}):
				return o.Print(cmd.OutOrStdout(), found, settingsTable(found))
			}
			return o.PrintOrSay(cmd.OutOrStdout(), found, textfmt.Printable(found[0].text())+"\n")
		})
	}
	return cmd
}

func configSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "Change dynamic settings, for all brokers or for one",
		Long: `Change dynamic settings, all of them or none. KEY VALUE works for one, too.

The change outlasts restarts and overrides the brokers' files. What is set with --node-id overrides what is set for
all brokers. Times and sizes may have units.`,
		Example: `  varve cluster config set log.retention.ms 7d
  varve cluster config set log.retention.ms=-1 log.segment.bytes=256MiB
  varve cluster config set max.connections=5000 --node-id 2`,
		Args: cobra.MinimumNArgs(1),
	}
	o := addConfigFlags(cmd, kmsg.ConfigResourceTypeBroker)
	cmd.Flags().BoolVar(&o.dry, "dry", false, "only check whether the settings could be changed")
	o.addReviewFlags(cmd)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return fmt.Errorf("%w (write a negative value as KEY=-1)", err)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 2 && !strings.Contains(args[0], "=") {
			args = []string{args[0] + "=" + args[1]}
		}
		values, err := topic.ParseSettings("set", args)
		if err != nil {
			return err
		}
		return o.alter(cmd, values)
	}
	return cmd
}

func configUnsetCommand(kind kmsg.ConfigResourceType, noun, short string) *cobra.Command {
	cmd := &cobra.Command{Use: "unset " + noun + "...", Short: short, Args: cobra.MinimumNArgs(1)}
	o := addConfigFlags(cmd, kind)
	if kind == kmsg.ConfigResourceTypeBroker {
		o.addReviewFlags(cmd)
	}
	cmd.RunE = func(cmd *cobra.Command, keys []string) error {
		for _, key := range keys {
			// Brokers call the deletion of a misspelt setting a success.
			if _, known := config.BrokerDef(key); !known && kind == kmsg.ConfigResourceTypeBroker {
				return fmt.Errorf("there is no setting %q: see varve cluster config list", key)
			}
		}
		return o.alter(cmd, sameValue(keys, nil))
	}
	return cmd
}

func sameValue(keys []string, value *string) map[string]*string {
	values := map[string]*string{}
	for _, key := range keys {
		values[key] = value
	}
	return values
}

// describe returns the wanted settings by key, with one entry for all brokers that agree.
func (o *configOptions) describe(ctx context.Context, admin *kadm.Client,
	isWanted func(key string) bool) ([]BrokerSetting, error) {
	brokers, err := kafkaops.LiveBrokers(ctx, admin, o.broker)
	settings := []BrokerSetting{}
	for _, id := range brokers {
		configs, err := kafkaops.BrokerConfigs(ctx, o.Client, o.kind, id)
		if err != nil {
			return nil, fmt.Errorf("broker %d: %s", id, kafkaops.Reason(err))
		}
		for _, c := range configs {
			s := BrokerSetting{c.Name, c.Value, c.Source.String(), c.IsSensitive, c.ReadOnly, []int32{id}}
			if i := slices.IndexFunc(settings, func(other BrokerSetting) bool {
				return other.Key == s.Key && other.Source == s.Source && other.text() == s.text()
			}); i >= 0 {
				settings[i].Brokers = append(settings[i].Brokers, id)
			} else if isWanted(s.Key) {
				settings = append(settings, s)
			}
		}
	}
	slices.SortStableFunc(settings, func(a, b BrokerSetting) int { return cmp.Compare(a.Key, b.Key) })
	return settings, err
}

// settingsTable has the value last, because a few are very long.
func settingsTable(settings []BrokerSetting) *textfmt.Table {
	t := &textfmt.Table{Header: []string{"KEY", "BROKERS", "SOURCE", "READ-ONLY", "VALUE"}, Wide: []string{"READ-ONLY"}}
	for _, s := range settings {
		t.Add(s.Key, s.Brokers, s.Source, s.ReadOnly, s.text())
	}
	return t
}

// alter sets values, deletes those that are nil, and prints the outcome.
func (o *configOptions) alter(cmd *cobra.Command, values map[string]*string) error {
	return o.Ask(cmd, func(ctx context.Context, admin *kadm.Client) (err error) {
		brokers := []int32{-1}
		if o.broker >= 0 || o.kind == kmsg.ConfigResourceTypeBrokerLogger {
			if brokers, err = kafkaops.LiveBrokers(ctx, admin, o.broker); err != nil {
				return err
			}
		}
		if o.kind == kmsg.ConfigResourceTypeBroker && !o.dry {
			if ok, err := o.approve(cmd, brokers[0], values); !ok {
				return err
			}
		}

		var outcomes []connect.Outcome
		for _, id := range brokers {
			err := kafkaops.AlterBrokerConfigs(ctx, o.Client, o.kind, id, values, o.dry)
			outcomes = append(outcomes, connect.NewOutcome(brokerName(id), err))
		}
		return o.PrintOutcomes(cmd, "BROKER", outcomes)
	})
}
