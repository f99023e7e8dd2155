package kafkaops

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// CheckLock returns an error if a live broker refuses to lock a principal. It changes nothing. A broker that does not
// respond is no reason against a lock.
func CheckLock(ctx context.Context, client *kgo.Client, principal string) error {
	brokers, err := LiveBrokers(ctx, kadm.NewClient(client), -1)
	if err != nil {
		return err
	}
	for _, id := range brokers {
		err := sendLock(ctx, client.Broker(int(id)), principal, true, true)
		if errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return err
		}
	}
	return nil
}
