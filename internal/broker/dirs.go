package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"varve/commitlog"
	"varve/internal/broker/disks"
	"varve/metadata"
)

// errNoDirs ends a broker. Without a log directory that works it has nothing to serve, and after a
// restart the disks may work again.
var errNoDirs = errors.New("no log directory works any more")

// openDirs opens the log directories. After an error, too, closeDirs is due.
func (b *broker) openDirs() error {
	b.disks = disks.New(disks.Config{Settings: b.cfg, Cluster: b.cluster, FirstID: b.firstDir,
		TailBytes: b.memory.TailBytes, Failed: b.dirFailed, Logger: b.log, Registerer: b.reg})
	err := b.disks.Open()
	b.dirs = b.disks.Dirs()
	return err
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
	if !slices.ContainsFunc(b.disks.Dirs(), func(d *commitlog.Dir) bool { return d.Failure() == nil }) {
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

// closeDirs is disks.Set.Close for a broker whose start may have failed.
func (b *broker) closeDirs() (errs []error, clean bool) {
	if b.disks == nil {
		return nil, false
	}
	return b.disks.Close(b.node != nil && b.node.Usurped(b.publisher.Image()))
}
