package membership

import (
	"context"
	"slices"
	"sync"

	"varve/internal/base/wait"
	"varve/metadata"
)

// Disk is a log directory of this broker, as far as the cluster has to tell it from others and from
// older copies of itself (docs/internals/design/0005-stale-disks.md). Implemented by commitlog.Dir.
type Disk interface {
	ID() metadata.DirID
	Generation() int64
	// Advance begins the next generation, durably. One goroutine at a time calls it.
	Advance() error
	// Disown gives the directory a new id.
	Disown() error
	// Look finds out whether the disk answers. stuck is true if it has not at this look and those
	// before it, patience in all. One goroutine at a time calls it, regularly.
	Look(patience int) (stuck bool)
}

// LogDirs is what the cluster knows of log directories. Implemented by internal/store/postgres. Both
// methods return STALE_BROKER_EPOCH if broker self is not registered as epoch any more.
type LogDirs interface {
	// RaiseGenerations records in which generations broker self's directories are.
	RaiseGenerations(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
		generations map[metadata.DirID]int64) error
	// YieldDir has others lead what broker self has in dir.
	YieldDir(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch, dir metadata.DirID) error
}

// dirs are the log directories that this broker registers. If one fails while the broker runs, the
// broker registers again without it. The replicas there then leave the in-sync sets that have other
// members, and lead no more.
type dirs struct {
	lost, cordoned chan struct{} // capacity 1
	mu             struct {
		sync.Mutex
		online []Disk
	}
}

func newDirs(online []Disk) *dirs {
	d := &dirs{lost: make(chan struct{}, 1), cordoned: make(chan struct{}, 1)}
	d.mu.online = slices.Clone(online)
	return d
}

func (d *dirs) lose(id metadata.DirID) {
	d.mu.Lock()
	d.mu.online = slices.DeleteFunc(d.mu.online, func(o Disk) bool { return o.ID() == id })
	d.mu.Unlock()
	signal(d.lost)
}

// online returns the directories that work.
func (d *dirs) online() []Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.mu.online)
}

// disown gives new ids to stale directories: each is an older copy of the one whose id it has.
func (d *dirs) disown(stale []metadata.DirID) error {
	for _, disk := range d.online() {
		if !slices.Contains(stale, disk.ID()) {
			continue
		}
		if err := disk.Disown(); err != nil {
			return err
		}
	}
	return nil
}

// LoseDir says that a log directory of this broker has failed. It does not block. The cluster
// learns of it as soon as the store is there.
func (n *Node) LoseDir(id metadata.DirID) { n.dirs.lose(id) }

// checkDirs has the cluster told again if im shows a log directory of this broker that has failed:
// the database lost the commit that took it out, or was put back to an earlier time. The same
// goes for an image that shows other directories as cordoned than the settings do.
func (n *Node) checkDirs(im *metadata.Image) {
	own := im.Brokers[n.cfg.Registration.ID]
	if own == nil || own.Epoch != n.Epoch() {
		return
	}

	r := n.registration()
	if slices.ContainsFunc(own.Dirs, func(d metadata.DirID) bool { return !slices.Contains(r.Dirs, d) }) {
		// A new registration takes the failed directory out again.
		signal(n.dirs.lost)
	}
	if !slices.Equal(own.Cordoned, r.Cordoned) {
		signal(n.dirs.cordoned)
	}
}

// registration returns what this broker tells of itself now.
func (n *Node) registration() metadata.Registration {
	r := n.cfg.Registration
	r.Dirs = nil
	r.Generations = map[metadata.DirID]int64{}
	for _, d := range n.dirs.online() {
		r.Dirs = append(r.Dirs, d.ID())
		r.Generations[d.ID()] = d.Generation()
	}
	if n.cfg.Cordoned != nil {
		r.Cordoned = slices.DeleteFunc(n.cfg.Cordoned(), func(d metadata.DirID) bool {
			return !slices.Contains(r.Dirs, d)
		})
	}
	return r
}

// reportLostDirs registers again, as the same process, whenever a directory was lost or
// cordoned. It returns when ctx ends or no directory is left: the broker ends then.
func (n *Node) reportLostDirs(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.dirs.cordoned:
			if n.register(ctx, true) != nil { // heartbeats fail, too, and report why
				wait.Sleep(ctx, jitter(joinRetry))
				n.checkDirs(n.cfg.Publisher.Image())
			}
			continue
		case <-n.dirs.lost:
		}

		reported := false
		for !reported && ctx.Err() == nil {
			if len(n.dirs.online()) == 0 {
				return
			}
			reported = n.reportDirs(ctx)
			if !reported {
				wait.Sleep(ctx, jitter(joinRetry))
			}
		}
	}
}

// reportDirs tells the cluster which log directories are left. It returns true if that succeeded.
func (n *Node) reportDirs(ctx context.Context) bool {
	// Another process may have replaced this one meanwhile, and lost the same disk.
	err := n.register(ctx, true)
	if err == nil {
		n.cfg.Logger.Warn("cluster told that a log directory is gone", "dirs_left", len(n.dirs.online()),
			"hint", "others lead its partitions where they can; look at the disk, then restart the broker")
		return true
	}

	if !unavailable(err) && ctx.Err() == nil {
		n.cfg.Logger.Error("loss of a log directory not reported, will be tried again", "error", err,
			"hint", "until then nobody else leads its partitions")
	}
	return false
}
