package cluster

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
)

// keepsData matches the broker settings that say which records and rows stay.
var keepsData = regexp.MustCompile(
	`^(log\.(retention\.(ms|bytes)|cleanup\.|cleaner\.(min\.compaction|delete))|unclean\.|varve\.(undelete|table)\.)`)

func (o *configOptions) addReviewFlags(cmd *cobra.Command) {
	o.review.AddFlags(cmd)
	o.review.AddAllowLossFlag(cmd)
}

// approve reports whether to change the settings of a broker, or with a negative id those of all.
func (o *configOptions) approve(cmd *cobra.Command, broker int32, values map[string]*string) (bool, error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
	defer cancel()

	if err := kafkaops.AlterBrokerConfigs(ctx, o.Client, o.kind, broker, values, true); err != nil {
		return false, o.PrintOutcomes(cmd, "BROKER", []connect.Outcome{connect.NewOutcome(brokerName(broker), err)})
	}
	p, err := o.planSettings(ctx, broker, values)
	if err != nil {
		return false, err
	}
	return o.review.Approve(cmd, o, o.Format, p)
}

func (o *configOptions) planSettings(ctx context.Context, broker int32, values map[string]*string) (plan.Plan, error) {
	names := slices.Sorted(maps.Keys(values))
	set := map[string]string{}
	var unset []string
	for _, name := range names {
		if values[name] == nil {
			unset = append(unset, name)
		} else {
			set[name] = *values[name]
		}
	}
	if broker < 0 {
		return kafkaops.PlanBrokerConfigs(ctx, o.Client, set, unset)
	}

	// What one broker removes depends on which partitions it will lead, so it cannot be counted.
	var p plan.Plan
	for _, name := range names {
		p.Change("changes %s of broker %d", name, broker)
		if keepsData.MatchString(name) {
			p.Remove("an unknown number of records or rows, if broker %d keeps fewer by its new %s", broker, name)
		}
	}
	return p, nil
}

func brokerName(id int32) string {
	if id < 0 {
		return "all"
	}
	return fmt.Sprint(id)
}
