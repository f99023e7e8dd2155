package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/jobs"
	"varve/internal/base/wait"
	"varve/internal/bucket/drain"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

const (
	drainUploads = 16 // partitions at a time
	drainPause   = 100 * time.Millisecond
	// maxFutileUploads is after how many passes without an error a log counts as one that segments cannot
	// complete. Sealing and compaction may hold up the first few.
	maxFutileUploads = 20
)

var (
	errRefusedDatabase = errors.New("the metadata database is another one, or older, than it was")
	errDamagedHistory  = errors.New("the bucket lacks a sound copy of an older segment")
	errNotUploadable   = errors.New("the log's end cannot become a segment, because of an open transaction, " +
		"missing replicas or a low feature level")
)

// A drainer brings the logs of a stopping broker into the bucket: as tail objects, or else as segments.
type drainer struct {
	*Manager
	mu struct {
		sync.Mutex
		uploads map[metadata.TopicPartition]uploadState
	}
}

type uploadState struct {
	futile int // passes without an error
	err    error
}

// drain runs the hook of a stopping broker.
func (m *Manager) drain(hook drain.Hook) {
	d := &drainer{Manager: m}
	d.mu.uploads = map[metadata.TopicPartition]uploadState{}
	ctx, cancel := context.WithCancel(hook.Deadline)
	var uploading sync.WaitGroup
	defer uploading.Wait()
	defer cancel()
	uploading.Go(func() {
		for d.uploadPass(ctx); wait.Sleep(ctx, drainPause); {
			d.uploadPass(ctx)
		}
	})
	hook.Run(func() drain.Results { return d.ship(ctx) })
}

func (d *drainer) ship(ctx context.Context) drain.Results {
	results := d.shipper.Drain(ctx)
	for _, p := range d.shipper.NeedSegments() {
		if r, u := results[p.Key()], d.stateOf(p); r.Err != nil && !r.Permanent {
			r.Err = cmp.Or(u.err, r.Err)
			if u.futile > maxFutileUploads {
				r.Err, r.Permanent = errNotUploadable, true
			}
			results[p.Key()] = r
		}
	}
	for tp, r := range results {
		if r.Err != nil && d.mayLeaveEnd(tp) {
			results[tp] = drain.Result{LeaderEpoch: r.LeaderEpoch, End: r.HighWatermark, HighWatermark: r.HighWatermark,
				IsPartial: true}
		}
	}
	d.checkHistories(ctx, results)
	return results
}

// checkHistories gives an error to the partitions of which only the local log has an older segment. It does not
// rely on what the jobs have found out: they may not have run since the start, an election or an upload.
func (m *Manager) checkHistories(ctx context.Context, results drain.Results) {
	if len(results) == 0 {
		return
	}
	storeErr := m.trimmer.KeepLastCopies(ctx)
	if errors.Is(storeErr, jobs.ErrSkipped) {
		storeErr = errRefusedDatabase
	}
	for tp, r := range results {
		if r.Err != nil {
			continue
		}
		p, err := m.state.Config.Partitions.Partition(tp)
		var rows *manifest.Index
		if err == nil && storeErr == nil {
			rows, storeErr = m.state.PackedRows(ctx, p)
		}
		if err = cmp.Or(err, storeErr); err != nil {
			r.Err = fmt.Errorf("checking the older segments: %w", err)
			r.Permanent = m.state.Ownership.Evicted()
		} else if len(rows.PassedGaps(p.Log().FirstValid(), p.Log().LogStart())) > 0 || m.trimmer.HasLastCopy(tp) {
			r.Err, r.Permanent = errDamagedHistory, true
		}
		results[tp] = r
	}
}

func (d *drainer) stateOf(p *replica.Partition) uploadState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.uploads[p.Key()]
}

func (d *drainer) uploadPass(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(drainUploads)
	for _, p := range d.shipper.NeedSegments() {
		group.Go(func() error {
			u := d.stateOf(p)
			if u.futile == maxFutileUploads || u.err != nil {
				d.shipper.Force()
			}
			d.state.Copies.EndPause(p.Key())
			u.err = d.uploader.Await(ctx, p, tier.UploadRequest{End: p.Log().End(), Reason: "a stop"})
			if u.err == nil {
				u.futile++
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.mu.uploads[p.Key()] = u
			return nil
		})
	}
	_ = group.Wait() // the errors are in uploads
}
