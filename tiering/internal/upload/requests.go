package upload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/tiering/internal/tier"
)

// A segment usually waits until its transactions have ended, so that its bundle can state their outcomes. But clients
// choose how long a transaction is. If a disk or a tail cannot wait, segments go up to the high watermark. The producer
// snapshot keeps such a transaction open, and the segment that gets its marker lists the abort.

// Request has the upload job take up r soon, and does not wait for it. A segment goes once all of it is below the high
// watermark: repeat the call to have that noticed before the next regular pass. If the active segment cannot be sealed,
// that is the error, and the sealed ones go all the same.
func (up *Uploader) Request(p tier.Partition, r tier.UploadRequest) error {
	err := up.accept(p, r)
	up.requested.Notify()
	return err
}

// Await is Request, but uploads in the caller's goroutine, and so also after the jobs have ended. It returns when
// nothing more can go. That may be before r.End, if a segment waits for a replica or a transaction.
func (up *Uploader) Await(ctx context.Context, p tier.Partition, r tier.UploadRequest) error {
	sealErr := up.accept(p, r)
	return errors.Join(sealErr, up.UploadSealed(ctx, p))
}

// Requested is notified by Request, to wake the upload job.
func (up *Uploader) Requested() jobs.Signal { return up.requested }

// accept makes the segments of r eligible for the next upload of p.
func (up *Uploader) accept(p tier.Partition, r tier.UploadRequest) error {
	if r.PassOpen {
		up.requestedEnds.raise(p.Key(), r.End)
	}

	local := p.Log().Segments()
	if active := local[len(local)-1]; r.End <= active.BaseOffset {
		return nil
	}
	if err := p.RollIfDue(time.Now(), 0); err != nil {
		return fmt.Errorf("sealing a segment for %s: %w", r.Reason, err)
	}
	return nil
}

// RequestedEnd returns the offset below which the uploads of p do not wait for transactions; 0: all do.
func (up *Uploader) RequestedEnd(p tier.Partition) int64 {
	if !up.MayUploadOpen(p) {
		return 0
	}
	return up.requestedEnds.get(p.Key())
}

// requestedEnds has for led partitions the highest End of the requests with PassOpen.
type requestedEnds struct {
	mu struct {
		sync.Mutex
		ends map[metadata.TopicPartition]int64
	}
}

func (r *requestedEnds) get(tp metadata.TopicPartition) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.ends[tp]
}

func (r *requestedEnds) raise(tp metadata.TopicPartition, end int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.ends == nil {
		r.mu.ends = map[metadata.TopicPartition]int64{}
	}
	r.mu.ends[tp] = max(r.mu.ends[tp], end)
}

// retainOnly forgets every partition that is not wanted.
func (r *requestedEnds) retainOnly(wanted func(metadata.TopicPartition) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.ends, func(tp metadata.TopicPartition, _ int64) bool { return !wanted(tp) })
}
