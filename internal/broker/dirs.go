package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/base/logging"
	"varve/internal/base/vfs"
	"varve/metadata"
)

// errNoDirs ends a broker. Without a log directory that works it has nothing to serve, and after a
// restart the disks may work again.
var errNoDirs = errors.New("no log directory works any more")

// openDirs opens the log directories. As long as another one works, it leaves out one whose disk
// has failed, and the partitions there are offline. A directory that is in use, or belongs to
// another broker or cluster, is a mistake in the configuration, and ends the start.
func (b *broker) openDirs() error {
	var broken []error
	written := jobs.NewSignal()
	for _, path := range b.cfg.LogDirs {
		d, err := b.openDir(path, diskspace.New(path, b.cfg.LogDirMaxBytes, written))
		switch {
		case err == nil:
			b.dirs = append(b.dirs, d)
		case errors.Is(err, kerr.KafkaStorageError):
			broken = append(broken, fmt.Errorf("log.dirs: %s: %w", path, err))
		default:
			return fmt.Errorf("log.dirs: %w", err)
		}
	}
	if len(b.dirs) == 0 {
		return errors.Join(broken...)
	}

	for _, err := range broken {
		b.log.Error("log directory failed", "error", err,
			"hint", "replace or mount the disk, then restart the broker; replicas in it are copied again, "+
				"or are offline if they were the last")
	}
	return nil
}

func (b *broker) openDir(path string, space *diskspace.Budget) (*commitlog.Dir, error) {
	durability := commitlog.Fsync
	if b.cfg.Durability == "async" {
		durability = commitlog.Async
	}

	var newID metadata.DirID
	if path == b.cfg.LogDirs[0] {
		newID = b.firstDir
	}

	fs := vfs.Hooked(space.Admit)
	opened := make(chan *commitlog.Dir, 1) // Failed needs d, and may be called before OpenDir has returned it
	d, err := commitlog.OpenDir(path, commitlog.DirOptions{ClusterID: b.cluster.String(), NodeID: b.cfg.NodeID,
		Durability: durability, Logger: b.logOf(logging.Commitlog), Registerer: b.reg, NewID: newID,
		TailBytes: min(b.memory.TailBytes/int64(len(b.cfg.LogDirs)), commitlog.DefaultTailBytes),
		FS:        fs,
		Failed:    func(err error) { b.dirFailed((<-opened).ID(), err) }})
	if err != nil {
		return nil, err
	}
	opened <- d
	b.fullness = append(b.fullness, &fullDetector{path: path, fs: fs, space: diskspace.Space})
	space.Register()
	return d, nil
}

// cordonedDirs returns the log directories that cordoned.log.dirs names now.
func (b *broker) cordonedDirs() (ids []metadata.DirID) {
	for _, d := range b.dirs {
		if b.current().IsCordoned(d.Path()) {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// dirFailed takes a directory's partitions out of service, and ends the broker when it was the last
// directory.
func (b *broker) dirFailed(id metadata.DirID, reason error) {
	// The cluster hears of it first, so that it can elect other leaders meanwhile.
	if lose := b.loseDir.Load(); lose != nil {
		(*lose)(id)
	}
	if !slices.ContainsFunc(b.dirs, func(d *commitlog.Dir) bool { return d.Failure() == nil }) {
		b.end(fmt.Errorf("%w: %w", errNoDirs, reason))
	}
	b.partitions.Fail(id, reason) // last: a write that hangs holds it up
}

// endedBy returns why the broker ended by itself, or nil if it was told to end.
func endedBy(ctx context.Context) error {
	if err := context.Cause(ctx); errors.Is(err, errNoDirs) {
		return err
	}
	return nil
}

// closeDirs closes the log directories. clean is true if at least one of them worked until now, and
// all that did were closed without an error. Then they hold all that this broker acknowledged.
func (b *broker) closeDirs() (errs []error, clean bool) {
	complete := true
	works := false
	for _, d := range b.dirs {
		// Another process is this broker by now, and may have a copy of the directory. This copy
		// must not pass for the newer one.
		if b.node != nil && b.node.Usurped(b.publisher.Image()) {
			d.Superseded()
		}

		// The cluster has been told of a directory that failed, unless it was the last one.
		failed := d.Failure() != nil
		diskspace.Unregister(d.Path())
		err := d.Close()
		complete = complete && (err == nil || failed)
		works = works || !failed
		errs = append(errs, err)
	}
	return errs, complete && works
}
