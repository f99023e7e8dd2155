package broker

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
)

// snapshotISR is an ISRStore that has this broker remember each change of an in-sync set before the
// broker acts on it. The database may forget the change, and no other broker may have seen it.
type snapshotISR struct {
	replica.ISRStore
	memory *membership.Publisher
}

// AlterISR changes in-sync sets in the store, and remembers those that the store has accepted.
func (r snapshotISR) AlterISR(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	changes []metadata.ISRChange) ([]metadata.ISROutcome, error) {
	outcomes, err := r.ISRStore.AlterISR(ctx, self, epoch, changes)

	var changed []*metadata.Partition
	for _, o := range outcomes {
		if o.Err == nil {
			changed = append(changed, o.Partition)
		}
	}
	r.memory.Learn(changed)
	return outcomes, err
}

// memoryName is the file in the first log directory that works, which has what this broker
// remembers of the metadata (docs/internals/format/log-directory.md).
const memoryName = "varve-memory"

// snapshotFile is that file. Which directory is the first one that works may change at any time.
type snapshotFile struct{ dirs []*commitlog.Dir }

// Write replaces what the first directory has that takes it. It implements membership.Notebook.
func (n snapshotFile) Write(data []byte) error {
	err := errNoDirs
	for _, d := range n.dirs {
		// A disk that does not respond would hold up the caller, which waits for this write.
		if d.Failure() != nil || d.Stuck() {
			continue
		}
		if err = vfs.OS().WriteFile(filepath.Join(d.Path(), memoryName), data, true); err == nil {
			return nil
		}
	}
	return err
}

// recollect gives the publisher what the last process of this broker wrote down, and has the
// publisher write to the same file from now on. Any directory may have been the first one that
// worked, and the latest memory counts.
func (b *broker) recollect() {
	b.publisher.Notebook = snapshotFile{b.dirs}
	for _, d := range b.dirs {
		path := filepath.Join(d.Path(), memoryName)
		data, err := vfs.OS().ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = b.publisher.Recollect(data)
		}
		if err != nil {
			b.log.Warn("memory of the metadata not read", "path", path, "error", err,
				"hint", "matters only if Postgres has lost commits since this broker ran")
		}
	}
}
