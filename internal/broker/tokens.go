package broker

import (
	"context"
	"time"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/security"
)

// tokens returns the rules of delegation tokens.
func (b *broker) tokens() security.Tokens {
	return security.Tokens{Key: b.cfg.TokenKey, MaxLifetime: b.cfg.TokenMaxLifetime, RenewFor: b.cfg.TokenExpiryTime}
}

// sweepTokens deletes delegation tokens that have expired. The controller does that for all
// brokers, as in Kafka.
func (b *broker) sweepTokens(ctx context.Context) error {
	// As long as a clock may be wrong by minutes, a token could be deleted too early.
	now, sure := b.clock.Now()
	if !sure {
		return jobs.ErrSkipped
	}

	// The image may not show yet that a token was renewed. So the store compares the times again.
	if !anyExpired(b.access().Tokens, now) {
		return nil
	}
	return b.store.DeleteExpiredTokens(ctx, now)
}

func anyExpired(tokens map[string]metadata.DelegationToken, now time.Time) bool {
	for _, t := range tokens {
		if t.Expires.Before(now) {
			return true
		}
	}
	return false
}
