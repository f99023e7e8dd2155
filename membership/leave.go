package membership

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
)

// Retire is the beginning of a controlled shutdown, before the listeners close. What others can
// lead or own goes to them, and when Retire returns this broker's image shows it. Run must still be
// running. Retire tries until ctx ends.
func (n *Node) Retire(ctx context.Context) error {
	n.controller.retire()
	return n.untilAnswered(ctx, func() error {
		// If the database has lost commits, the others have to hear what this broker remembers
		// before they lead in its place.
		if err := n.cfg.Publisher.Refresh(ctx); err != nil && !n.cfg.Publisher.Refused() {
			return err
		}
		if err := n.cfg.Registry.BeginShutdown(ctx, n.cfg.Registration.ID, n.Epoch()); err != nil {
			return err
		}
		return n.cfg.Publisher.Refresh(ctx)
	})
}

// Leave is the end of a controlled shutdown. This broker gives up what only it can lead, and its
// registration shows that it ended cleanly. Call Leave when Run has returned and the log
// directories are closed, all of them without an error. It tries until ctx ends.
func (n *Node) Leave(ctx context.Context) error {
	n.fenced.Store(true)
	n.metrics.fenced.Set(1)

	return n.untilAnswered(ctx, func() error {
		// Closing the log directories has begun their next generation. When Postgres
		// knows that, copies of the running broker's disks count as older ones.
		if err := n.tellGenerations(ctx); err != nil {
			return err
		}
		return n.cfg.Registry.Unregister(ctx, n.cfg.Registration.ID, n.Epoch())
	})
}

// untilAnswered takes a step of the shutdown, all of which may be repeated, until the store has
// answered: an answer may be lost with its connection.
func (n *Node) untilAnswered(ctx context.Context, step func() error) error {
	for {
		err := step()
		switch {
		case unavailable(err) && ctx.Err() == nil:
			wait.Sleep(ctx, jitter(heartbeatRetry))
		case errors.Is(err, kerr.StaleBrokerEpoch):
			return nil // another process is registered as this broker: there is nothing left to give up
		default:
			return err
		}
	}
}
