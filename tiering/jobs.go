package tiering

import (
	"context"
	"sync"
	"time"

	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/bucket/drain"
	"varve/tiering/internal/tier"
)

// Run works until ctx ends. Trimming, retention, uploads and sweeping go on beside each other: a
// bucket or a database that does not answer holds up what needs it, and local disks are emptied all
// the same. At the end it ships the tail once more, so the logs have to be open until it returns.
func (m *Manager) Run(ctx context.Context) { m.RunAndDrain(ctx, nil) }

// RunAndDrain is Run for a broker that brings its logs into the bucket when it stops. It runs hook after the jobs
// have ended, unless hook is nil or the cluster has no tail objects.
func (m *Manager) RunAndDrain(ctx context.Context, hook *drain.Hook) {
	var replicating sync.WaitGroup
	if m.shipper != nil {
		replicating.Go(func() { m.shipper.Replicate(ctx) })
	}
	m.runner.Run(ctx, m.jobs()...)
	replicating.Wait()
	m.closeTail(ctx, hook)
}

// jobs returns the periodic work of m. docs/internals/jobs.md lists the names.
func (m *Manager) jobs() []jobs.Job {
	task, retention := m.state.Config.TaskInterval, m.state.Config.RetentionInterval
	var written jobs.Signal // all directories of a broker share it
	if dirs := m.state.Config.Dirs; len(dirs) > 0 {
		written = diskspace.Of(dirs[0]).Wake()
	}
	local := []jobs.Job{
		{Name: "trim", Every: min(task, retention), RunOnce: m.trimDisks},
		{Name: "space", Every: time.Second, Wake: written, RunOnce: func(context.Context) error {
			m.trimmer.RelieveQuickly()
			m.state.SampleCPU(time.Now()) // here, because this job never waits for Postgres or the bucket
			return nil
		}},
		{Name: "retention", Every: retention, RunOnce: m.enforcer.RetainPass},
		// Consumers that reach a gap wait until it is closed, so gaps are looked for more often.
		{Name: "gaps", Every: min(task, tier.GapInterval), MaxBackoff: task, RunOnce: m.gaps.CloseGaps},
		{Name: "repair-local", Every: task, RunOnce: m.repairer.LocalPass},
	}
	if m.state.Config.Bucket == nil {
		return local
	}

	if pinner := m.pinner.Load(); pinner != nil {
		local = append(local, jobs.Job{Name: "pin", Every: min(task, time.Second), RunOnce: pinner.PinPass})
	}
	return append(append(local, m.tailJobs()...), []jobs.Job{
		{Name: "manifest-cache", Every: task, RunOnce: m.state.Catalog.Preload},
		{Name: "damage-check", Every: task, RunOnce: m.trimmer.KeepLastCopies},
		{Name: "removed-uploads", Every: task, RunOnce: m.trimmer.LearnUploads},
		{Name: "removed-expiry", Every: retention, RunOnce: m.trimmer.LearnRemovals},
		{Name: "space-uploads", Every: time.Second, RunOnce: m.expediter.Pass},
		{Name: "upload", Every: task, Wake: m.uploader.Requested(), RunOnce: func(ctx context.Context) error {
			return m.uploader.UploadPass(ctx, true)
		}, Warning: "uploads fail and will be tried again", Recovery: "uploads go on"},
		{Name: "follower", Every: task, RunOnce: func(ctx context.Context) error {
			return m.uploader.UploadPass(ctx, false)
		}, Warning: "uploads fail and will be tried again", Recovery: "uploads go on"},
		{Name: "repair-remote", Every: task, RunOnce: m.repairer.RemotePass},
		{Name: "digest", Every: task, RunOnce: m.digester.DigestPass},
		{Name: "merge", Every: retention, RunOnce: m.merger.MergePass,
			Warning: "small segments in the bucket are not merged yet, will be tried again", Recovery: "merges go on"},
		// Small partitions do not wait for a pass over a large one.
		{Name: "compact-small", Every: min(task, time.Second), RunOnce: m.compactor.CompactSmall,
			Warning: "compaction fails and will be tried again", Recovery: "compaction goes on"},
		{Name: "compact-large", Every: min(task, 15*time.Second), RunOnce: m.compactor.CompactLarge,
			Warning: "compaction fails and will be tried again", Recovery: "compaction goes on"},
		{Name: "sweep", Every: retention, RunOnce: m.sweeper.SweepPass,
			Warning: "sweeping the bucket will be tried again"},
	}...)
}

// trimDisks asks neither Postgres nor the bucket, so that disks are emptied while both are away.
func (m *Manager) trimDisks(context.Context) error {
	err := m.trimmer.TrimPass()
	m.trimmer.Relieve()
	m.measureLag()
	m.trimmer.MeasureWithheld()
	m.state.Metrics.Activities.ForgetDeleted(m.state.Config.Partitions.TopicName)
	return err
}
