package topic

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// A deleteOptions is one run of varve topic delete.
type deleteOptions struct {
	connect.ClientFlags
	review output.Review
	topics selection
}

func topicDeleteCommand() *cobra.Command {
	var d deleteOptions
	cmd := &cobra.Command{
		Use:   "delete NAME...",
		Short: "Delete topics with their records",
		Long: `Delete topics with their records. For a day, or as long as varve.undelete.ms says, varve topic restore
brings them back.`,
		Example: `  varve topic delete orders-test
  varve topic delete orders-test clicks-test --no-confirm
  varve topic delete -r '.*-test' --dry-run`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return d.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				names, err := d.topics.names(ctx, admin, args)
				if err != nil {
					return err
				}
				return d.run(ctx, cmd, names)
			})
		},
	}

	d.AddFlags(cmd)
	d.review.AddFlags(cmd)
	d.topics.addFlag(cmd)
	return cmd
}

func (d *deleteOptions) run(ctx context.Context, cmd *cobra.Command, names []string) error {
	topics := map[string]kafkaops.TopicInfo{}
	for _, name := range names {
		topics[name] = kafkaops.TopicInfo{Name: name}
	}

	// A script has named what goes, and nobody would read the plan.
	if d.review.DryRun || d.review.Asks(cmd) {
		found, err := lookUpTopics(ctx, &d.ClientFlags, names)
		if err != nil {
			return err
		}
		p, missing := d.plan(ctx, found)
		approved, err := d.review.Approve(cmd, d, d.Format, p)
		if err != nil {
			return err
		}
		if !approved {
			return missing
		}
		for _, t := range found {
			topics[t.Name] = t
		}
	}

	outcomes := connect.TryEach(ctx, names, func(ctx context.Context, name string) error {
		if t := topics[name]; t.IsMissing() && !isDeletedTopic(name) {
			return t.Err // a topic that was created since is not in the plan
		}
		return kafkaops.DeleteTopic(ctx, d.Client, topics[name])
	})
	return d.PrintOutcomes(cmd, "TOPIC", outcomes)
}

// plan returns what is lost with the topics that exist, and an error about the first one that does not.
func (d *deleteOptions) plan(ctx context.Context, topics []kafkaops.TopicInfo) (p plan.Plan, missing error) {
	var existing []kafkaops.TopicInfo
	for _, t := range topics {
		switch {
		case isDeletedTopic(t.Name):
			p.Remove("the replicas of %s, with the records that the bucket lacks", t.Name)
		case !t.IsMissing():
			existing = append(existing, t)
		default:
			p.Change("topic %s does not exist", t.Name)
			if missing == nil {
				missing = topicError(t.Name, t.Err)
			}
		}
	}
	p.Add(kafkaops.PlanDeletionOf(ctx, d.Client, existing))
	return p, missing
}

// isDeletedTopic reports whether a name is one under which a deleted topic keeps its replicas. Brokers do not
// describe such topics.
func isDeletedTopic(name string) bool { return strings.HasPrefix(name, metadata.DeletedPrefix) }

func lookUpTopics(ctx context.Context, a *connect.ClientFlags, names []string) ([]kafkaops.TopicInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	return kafkaops.LookUpTopics(ctx, a.Client, names...)
}

func topicError(name string, err error) error {
	return fmt.Errorf("topic %s: %s", name, kafkaops.Reason(err))
}
