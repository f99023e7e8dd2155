package broker

import (
	"context"
	"slices"

	"varve/internal/auth/userlock"
	"varve/internal/broker/authconfig"
	"varve/internal/broker/preflight"
	"varve/metadata"
	"varve/security"
)

// ownPrincipal returns who this broker is for the others.
func (b *broker) ownPrincipal() security.Principal {
	i := slices.IndexFunc(b.listeners, func(l *Listener) bool { return l.Cfg.Name == b.cfg.InterBroker.Name })
	switch l := b.listeners[i]; {
	case l.Cfg.LogsIn():
		// The broker would not have started with an error here.
		options, _ := authconfig.ModuleOptions(l.Cfg, l.Cfg.Value("sasl.mechanism.inter.broker.protocol"))
		return security.User(options["username"])
	case l.as.TLS != nil && l.Cfg.Value("ssl.client.auth") != "none":
		for _, own := range l.as.TLS.Client("").Certificates {
			if who, err := l.as.Owners.Principal(own.Leaf); err == nil {
				return who
			}
		}
	}
	return security.Anonymous
}

// unlockSelf removes a lock of this broker's principal, which it could not refuse while it was down.
func (b *broker) unlockSelf(ctx context.Context) error {
	who := string(b.ownPrincipal())
	if !userlock.Locked(b.publisher.Image(), who) {
		return nil
	}
	b.log.Warn("unlocking the user as which this broker connects to others", "principal", who,
		"hint", "if its credentials have leaked, give this broker another user, and lock this one again")
	return preflight.WithPostgres(ctx, b.log, func() error {
		return b.store.AlterConfigs(ctx, metadata.ConfigResource{Broker: userlock.StoreID},
			[]metadata.ConfigEdit{{Name: who}}, false)
	})
}
