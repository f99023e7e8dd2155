package topic

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/replication/bucketpath"
)

func topicCreateCommand() *cobra.Command {
	var a connect.ClientFlags
	var partitions int32
	var replicas int16
	var settings []string
	var dry bool
	cmd := &cobra.Command{
		Use:   "create NAME...",
		Short: "Make topics",
		Example: `  varve topic create orders -p 12 -r 3
  varve topic create history -c retention.ms=-1 -c cleanup.policy=delete`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			configs, err := ParseSettings("--topic-config", settings)
			if err != nil {
				return err
			}
			var notes []string
			defer func() {
				if len(notes) > 0 {
					fmt.Fprint(cmd.ErrOrStderr(), strings.Join(notes, ""), bucketpath.AdviceFor(configs))
				}
			}()
			return a.AskForEach(cmd, "TOPIC", names, func(ctx context.Context, admin *kadm.Client, name string) error {
				create := admin.CreateTopics
				if dry {
					create = admin.ValidateCreateTopics
				}
				created, err := create(ctx, partitions, replicas, configs, name)
				response, missing := created.On(name, nil)
				if cmp.Or(err, missing, response.Err) == nil && !dry && !a.IsForPrograms() {
					notes = append(notes, retentionNote(response))
				}
				return cmp.Or(err, missing, kafkaops.WithMessage(response.Err, response.ErrMessage))
			})
		},
	}

	a.AddFlags(cmd)
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1,
		"how many partitions; -1: the cluster's default")
	cmd.Flags().Int16VarP(&replicas, "replicas", "r", -1,
		"how many replicas of each partition; -1: the cluster's default")
	cmd.Flags().StringArrayVarP(&settings, "topic-config", "c", nil,
		"a setting, as in retention.ms=7d; may be repeated")
	cmd.Flags().BoolVarP(&dry, "dry", "d", false, "only check whether the topics could be made")
	return cmd
}

// retentionNote returns a line that says how long a new topic keeps its records.
func retentionNote(created kadm.CreateTopicResponse) string {
	settings := map[string]string{}
	for name, c := range created.Configs {
		settings[name] = c.MaybeValue()
	}
	if kept := kafkaops.DescribeRetention(settings); kept != "" {
		return fmt.Sprintf("%s keeps %s\n", created.Topic, kept)
	}
	return fmt.Sprintf("the retention of %s is unknown: reading it needs DESCRIBE_CONFIGS\n", created.Topic)
}

// ParseSettings reads the values KEY=VALUE of a flag. Times and sizes may have units.
func ParseSettings(flag string, texts []string) (map[string]*string, error) {
	set := map[string]*string{}
	for _, text := range texts {
		key, value, found := strings.Cut(text, "=")
		if !found || key == "" {
			return nil, fmt.Errorf("%s %s: write KEY=VALUE", flag, text)
		}
		value, err := config.WithUnits(key, value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", flag, err)
		}
		set[key] = &value
	}
	return set, nil
}
