package kafkaops

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupConfigs returns the settings of a group, which need not exist, by name.
func GroupConfigs(ctx context.Context, client kmsg.Requestor,
	group string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	all, err := describeConfigs(ctx, client, kmsg.ConfigResourceTypeGroupConfig, group)
	slices.SortFunc(all, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
		return strings.Compare(a.Name, b.Name)
	})
	return all, err
}

// AlterGroupConfigs sets all of values or none. A nil value is deleted. The group need not exist.
func AlterGroupConfigs(ctx context.Context, client kmsg.Requestor, group string, values map[string]*string,
	validateOnly bool) error {
	return alterConfigs(ctx, client, kmsg.ConfigResourceTypeGroupConfig, group, values, validateOnly)
}
