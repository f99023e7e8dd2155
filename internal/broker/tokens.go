package broker

import (
	"context"
	"time"

	"varve/metadata"
	"varve/security"
)

// tokens returns the rules of delegation tokens.
func (b *broker) tokens() security.Tokens {
	return security.Tokens{Key: b.cfg.TokenKey, MaxLifetime: b.cfg.TokenMaxLifetime, RenewFor: b.cfg.TokenExpiryTime}
}

// sweepTokens deletes delegation tokens that have expired, until ctx ends. The controller does that
// for all brokers, as in Kafka.
func (b *broker) sweepTokens(ctx context.Context) {
	ticks := time.NewTicker(b.cfg.TokenExpiryCheck)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}

		im := b.publisher.Image()

		// As long as a clock may be wrong by minutes, a token could be deleted too early.
		now, sure := b.clock.Now()
		if !sure || im.Controller != metadata.BrokerID(b.cfg.NodeID) {
			continue
		}

		// The image may not show yet that a token was renewed. So the store compares the times
		// again.
		if !anyExpired(b.access().Tokens, now) {
			continue
		}
		if err := b.store.DeleteExpiredTokens(ctx, now); err != nil && ctx.Err() == nil {
			b.log.Warn("expired delegation tokens not deleted", "error", err,
				"hint", "nothing to do: they let nobody in, and it is tried again")
		}
	}
}

func anyExpired(tokens map[string]metadata.DelegationToken, now time.Time) bool {
	for _, t := range tokens {
		if t.Expires.Before(now) {
			return true
		}
	}
	return false
}
