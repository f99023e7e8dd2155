package membership

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
)

// generationAge is how long a generation of the log directories lasts at most. An older copy of the
// directory of a broker that was killed is not noticed if it is younger than that.
const generationAge = time.Minute

// renewGenerations begins a generation of the log directories now and then, until ctx ends. Copies
// that were made before are older from then on (docs/internals/design/0005-stale-disks.md).
func (n *Node) renewGenerations(ctx context.Context) {
	for {
		// With jitter, that is generationAge at most.
		wait.Sleep(ctx, jitter(generationAge*2/3))
		if ctx.Err() != nil {
			return
		}

		n.advanceGenerations()
		for ctx.Err() == nil && unavailable(n.tellGenerations(ctx)) {
			wait.Sleep(ctx, jitter(joinRetry))
		}
	}
}

// advanceGenerations begins the next generation of each log directory. One whose disk is full or
// broken stays in its generation, and goes on with its work.
func (n *Node) advanceGenerations() {
	// Another process that is this broker goes on with a copy of the directories. Those of this one
	// must not pass for the newer ones.
	if n.Usurped(n.cfg.Publisher.Image()) {
		return
	}
	for _, d := range n.dirs.online() {
		if err := d.Advance(); err != nil {
			n.cfg.Logger.Warn("log directory stays in its generation", "dir", d.ID(), "error", err,
				"hint", "look at the disk: copies of it that are made now will not be told from it later")
		}
	}
}

// tellGenerations lets the cluster know in which generations the log directories are. The disks
// must have them already: a crash in between must leave the disk ahead, not behind.
func (n *Node) tellGenerations(ctx context.Context) error {
	err := n.cfg.LogDirs.RaiseGenerations(ctx, n.cfg.Registration.ID, n.Epoch(), n.registration().Generations)
	n.observe(ctx, err)
	if errors.Is(err, kerr.StaleBrokerEpoch) {
		return nil // the next heartbeat finds out, too
	}
	return err
}
