package membership

import (
	"context"
	"maps"
	"slices"
	"time"

	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

// diskLookInterval is how often the log directories are checked.
const diskLookInterval = time.Second

// completeLogDirs is a LogDirs that also tells the cluster which directories cannot be written.
type completeLogDirs interface {
	LogDirs
	SetUnwritable(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch, own unwritable.Set) error
}

// watchDisks yields the replicas in log directories that cannot be written, for as long as that lasts:
// nobody else would take this broker for dead. Afterwards they catch up as after any other absence.
func (n *Node) watchDisks(ctx context.Context) {
	tick := time.NewTicker(diskLookInterval)
	defer tick.Stop()
	logged := map[metadata.DirID]unwritable.Reason{}
	refused := false

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		dirs := n.checkDisks()
		n.showDisks(dirs, logged)
		err := n.yieldDirs(ctx, dirs)
		if err != nil && !refused && !unavailable(err) && ctx.Err() == nil {
			refused = true
			n.cfg.Logger.Error("state of the log directories not reported", "error", err,
				"hint", "it is retried; until then a directory that cannot be written keeps its partitions")
		}
		refused = refused && err != nil
	}
}

// checkDisks returns the state of each log directory. One is stuck once it has not responded for as
// long as a follower may lag.
func (n *Node) checkDisks() (dirs []unwritable.Dir) {
	if n.cfg.DirStates != nil {
		dirs = n.cfg.DirStates()
	}
	for _, disk := range n.dirs.online() {
		i := slices.IndexFunc(dirs, func(d unwritable.Dir) bool { return d.ID == disk.ID() })
		if i < 0 {
			i, dirs = len(dirs), append(dirs, unwritable.Dir{ID: disk.ID()})
		}
		if disk.Look(max(int(n.cfg.LagTimeMax()/diskLookInterval), 1)) {
			dirs[i].Reason = unwritable.Stuck
		}
	}
	return dirs
}

// showDisks sets the gauges, and logs the states that differ from logged, which it updates.
func (n *Node) showDisks(dirs []unwritable.Dir, logged map[metadata.DirID]unwritable.Reason) {
	counts := map[unwritable.Reason]float64{}
	for _, d := range dirs {
		counts[d.Reason]++
		switch d.Reason {
		case logged[d.ID], unwritable.Failed: // a failure is logged with its error
		case unwritable.Stuck:
			n.cfg.Logger.Error("a log directory does not answer", "dir", d.ID, "path", d.Path,
				"hint", "look at the disk; other brokers lead its partitions where they can")
		case unwritable.Full:
			n.cfg.Logger.Error("a log directory is full", "dir", d.ID, "path", d.Path,
				"hint", "free space on the disk, or enlarge it; other brokers lead its partitions where they can")
		default:
			n.cfg.Logger.Info("a log directory can be written again", "dir", d.ID, "path", d.Path)
		}
		logged[d.ID] = d.Reason
	}
	n.metrics.setUnwritable(counts)
}

// yieldDirs records the states of dirs and of the bucket, and yields replicas. It writes only what the image lacks,
// which also covers new partitions, followers that have caught up since, and commits that Postgres lost.
func (n *Node) yieldDirs(ctx context.Context, dirs []unwritable.Dir) error {
	im, self, epoch := n.cfg.Publisher.Image(), n.cfg.Registration.ID, n.Epoch()
	if b := im.Brokers[self]; b == nil || b.Epoch != epoch {
		return nil
	}

	// The state comes first, or leaders would take the replicas back in.
	own := unwritable.NewSet(self, epoch, dirs)
	if n.cfg.BucketAccess != nil {
		own = own.WithBucket(self, epoch, n.cfg.BucketAccess())
	}
	if n.dirStore != nil && !maps.Equal(own, unwritable.In(im).OfBroker(self)) {
		err := n.dirStore.SetUnwritable(ctx, self, epoch, own)
		if n.observe(ctx, err); err != nil {
			return err
		}
	}
	for _, d := range dirs {
		// A failed directory has lost its logs, too: see reportLostDirs.
		if d.Reason == "" || d.Reason == unwritable.Failed || !canYield(im, self, d.ID) {
			continue
		}
		err := n.cfg.LogDirs.YieldDir(ctx, self, epoch, d.ID)
		if n.observe(ctx, err); err != nil {
			return err
		}
	}
	return nil
}

func canYield(im *metadata.Image, self metadata.BrokerID, dir metadata.DirID) bool {
	set := unwritable.In(im)
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if set.CanYield(p, self, dir, im.Brokers) {
				return true
			}
		}
	}
	return false
}
