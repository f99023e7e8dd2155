package accessplan

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
)

// ReadOpen returns ACLs.Open: nil if the caller may not describe the brokers' settings.
func ReadOpen(ctx context.Context, client *kgo.Client) (*bool, error) {
	brokers, err := kafkaops.LiveBrokers(ctx, kadm.NewClient(client), -1)
	if err != nil {
		return nil, err
	}

	// The first response counts: a broker that is down must not keep anybody from changing ACLs.
	err = kafkaops.ErrNoResponse
	for _, id := range brokers {
		var settings []kmsg.DescribeConfigsResponseResourceConfig
		settings, err = kafkaops.BrokerConfigs(ctx, client, kmsg.ConfigResourceTypeBroker, id)
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil, nil
		}
		if err == nil {
			return isOpen(settings), nil
		}
	}
	return nil, err
}

// isOpen returns nil if the broker hides the value, as Kafka does with all settings of an authorizer.
func isOpen(settings []kmsg.DescribeConfigsResponseResourceConfig) *bool {
	for _, s := range settings {
		if s.Name == openSetting && s.Value == nil {
			return nil
		}
		if s.Name == openSetting {
			return new(strings.EqualFold(strings.TrimSpace(*s.Value), "true"))
		}
	}
	return new(false)
}
