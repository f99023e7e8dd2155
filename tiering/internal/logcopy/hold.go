package logcopy

import (
	"context"
	"errors"
	"sync"

	"varve/internal/base/wait"
	"varve/tiering/internal/tier"
)

// ErrDiskFills says why an upload or a download of a compacted log was given up.
var ErrDiskFills = errors.New("the bucket is slow and the disk is nearly full: compaction comes first")

// heldGrowthShare: a log may grow by a tenth on a nearly full disk while its compaction waits.
const heldGrowthShare = 10

// holdCompaction keeps p's log from being compacted until release is called. ok is false if it is
// being compacted right now.
//
// A slow bucket may take hours, in which the log only grows. If that fills the disk, held ends with
// the cause ErrDiskFills. The caller has to give up then.
func (c *Copier) holdCompaction(ctx context.Context,
	p tier.Partition) (held context.Context, release func(), ok bool) {
	l := p.Log()
	letGo, ok := l.HoldCompaction()
	if !ok {
		return nil, nil, false
	}

	held, cancel := context.WithCancelCause(ctx)
	size := l.Size()
	var watching sync.WaitGroup
	watching.Go(func() {
		for held.Err() == nil {
			wait.Sleep(held, c.Config.TaskInterval)
			growth := l.Size() - size
			if held.Err() == nil && growth > size/heldGrowthShare && c.Disk.Available(l.DirPath()) < growth {
				cancel(ErrDiskFills)
			}
		}
	})

	return held, func() {
		cancel(nil)
		watching.Wait()
		letGo()
	}, true
}

// whyGivenUp returns ErrDiskFills if that has ended held, and otherwise err.
func whyGivenUp(held context.Context, err error) error {
	if errors.Is(context.Cause(held), ErrDiskFills) {
		return ErrDiskFills
	}
	return err
}
