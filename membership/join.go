package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
	"varve/metadata"
)

const (
	// joinRetry is the mean pause before a step of joining is tried again.
	joinRetry = 500 * time.Millisecond
	// duplicateWait is how long a process waits for the session of another one with its broker id
	// (initial.broker.registration.timeout.ms).
	duplicateWait = time.Minute
)

// errNotYet says that a step of joining was done, and has to be done again.
var errNotYet = errors.New("not an active member yet")

// Join registers this broker and returns when its image shows it as an active member. It waits
// while the store is away. It also waits while a broker with the same id or address has a live
// session: for a minute, or twice a session if that is longer. Any other refusal is returned. After
// an error, too, Leave is to follow unless Epoch is 0. Publisher.Run must be running.
func (n *Node) Join(ctx context.Context) error {
	if err := n.registerFirst(ctx); err != nil {
		return err
	}

	// All copies that were made of the disks until now have to be known as older ones before this
	// broker acknowledges anything.
	n.advanceGenerations()
	if err := insist(ctx, func() error { return n.tellGenerations(ctx) }); err != nil {
		return err
	}

	err := insist(ctx, func() error {
		// The heartbeat must show that this broker has seen its own registration.
		if err := n.cfg.Publisher.Refresh(ctx); err != nil {
			return err
		}
		if err := n.beat(ctx); err != nil {
			return err
		}
		if n.Fenced() {
			return errNotYet
		}

		// Clients get the list of brokers from the image. Until that shows the heartbeat, the list
		// lacks this broker, and may be empty.
		return n.cfg.Publisher.Refresh(ctx)
	})
	if err == nil {
		n.cfg.Logger.Info("joined the cluster", "broker", n.cfg.Registration.ID, "broker_epoch", n.Epoch())
	}
	return err
}

// registerFirst registers this process, when the session of another one with its id has ended.
func (n *Node) registerFirst(ctx context.Context) error {
	began := time.Now()
	limit := max(duplicateWait, 2*n.cfg.SessionTimeout)
	warned := false

	return insist(ctx, func() error {
		// If the database has lost commits, the brokers have to hear first what the process before
		// this one wrote down. Once a broker is registered, it counts as knowing what the database
		// says (see metadata.Settlement).
		if err := n.cfg.Publisher.Refresh(ctx); err != nil {
			return err
		}

		// If ctx ended the request, the broker might be registered all the same, and nobody would
		// take that back.
		err := n.register(context.WithoutCancel(ctx), false)
		if !errors.Is(err, kerr.DuplicateBrokerRegistration) || time.Since(began) > limit {
			return err
		}
		if !warned {
			warned = true
			n.cfg.Logger.Warn("waiting for the session of another process to end", "error", err,
				"hint", "if it is not this broker's own last process, give each a node.id and an address of its own")
		}
		return fmt.Errorf("%w: %w", errNotYet, err)
	})
}

// insist calls step until it succeeds or ctx ends. It tries again while the store is away, and
// after errNotYet. Any other error is a refusal, and insist returns it. step must be safe to
// repeat, as all steps of joining are.
func insist(ctx context.Context, step func() error) error {
	for {
		err := step()
		if err == nil {
			return nil
		}

		if !unavailable(err) && !errors.Is(err, errNotYet) && ctx.Err() == nil {
			return err
		}
		wait.Sleep(ctx, jitter(joinRetry))
		if ctx.Err() != nil {
			return fmt.Errorf("join the cluster: %w (last: %w)", ctx.Err(), err)
		}
	}
}

// register tells the cluster of this broker. rejoin is true if the process was registered before,
// and may have lost its epoch. Log directories that turn out to be older copies get new ids: what
// they hold does not count.
func (n *Node) register(ctx context.Context, rejoin bool) error {
	n.registering.Lock()
	defer n.registering.Unlock()

	for {
		r := n.registration()
		r.Rejoin = rejoin
		epoch, err := n.cfg.Registry.Register(ctx, r)
		n.observe(ctx, err)
		if err == nil {
			n.epoch.Store(int64(epoch))
			return nil
		}

		var stale *metadata.StaleDirs
		if !errors.As(err, &stale) {
			return err
		}

		// With new ids for these directories, the next attempt can succeed.
		n.cfg.Logger.Warn("a log directory is an older copy of itself", "dirs", stale.Dirs,
			"hint", "its replicas are copied from their leaders; put the right disk back if there is one")
		if err := n.dirs.disown(stale.Dirs); err != nil {
			return err
		}
	}
}
