package tiering

import (
	"context"
	"fmt"
	"time"

	"varve/internal/jobs"
	"varve/metadata"
)

// Run works until ctx ends. Trimming, retention, uploads and sweeping go on beside each other: a
// bucket or a database that does not answer holds up what needs it, and local disks are emptied all
// the same.
func (m *Manager) Run(ctx context.Context) { m.runner.Run(ctx, m.jobs()...) }

// jobs returns the periodic work of m. docs/operations.md lists the names.
func (m *Manager) jobs() []jobs.Job {
	task, retention := m.cfg.TaskInterval, m.cfg.RetentionInterval
	local := []jobs.Job{
		{Name: "trim", Every: min(task, retention), RunOnce: m.trimDisks},
		{Name: "retention", Every: retention, RunOnce: m.retainPass},
		// Consumers that reach a gap wait until it is closed, so gaps are looked for more often.
		{Name: "gaps", Every: min(task, gapInterval), MaxBackoff: task, RunOnce: m.closeGaps},
		{Name: "repair-local", Every: task, RunOnce: m.patchPass},
	}
	if m.cfg.Bucket == nil {
		return local
	}

	return append(local, []jobs.Job{
		{Name: "manifest-cache", Every: catalogIdle, RunOnce: func(context.Context) error {
			m.catalog.closeIdle()
			return nil
		}},
		{Name: "damage-check", Every: task, RunOnce: m.keepLastCopies},
		{Name: "removed-uploads", Every: task, RunOnce: m.learnUploads},
		{Name: "removed-expiry", Every: retention, RunOnce: m.learnRemovals},
		{Name: "upload", Every: task, RunOnce: func(ctx context.Context) error { return m.uploadPass(ctx, true) },
			Warning: "uploads fail and will be tried again", Recovery: "uploads go on"},
		{Name: "follower", Every: task, RunOnce: func(ctx context.Context) error { return m.uploadPass(ctx, false) },
			Warning: "uploads fail and will be tried again", Recovery: "uploads go on"},
		{Name: "repair-remote", Every: task, RunOnce: m.healPass},
		{Name: "merge", Every: retention, RunOnce: m.mergePass},
		{Name: "sweep", Every: retention, RunOnce: m.sweepPass, Warning: "sweeping the bucket will be tried again"},
	}...)
}

// trimDisks asks neither Postgres nor the bucket, so that disks are emptied while both are away.
func (m *Manager) trimDisks(context.Context) error {
	err := m.trimPass()
	m.relieve()
	m.measureLag()
	m.measureWithheld()
	m.metrics.activities.forgetDeleted(m.cfg.Partitions.TopicName)
	return err
}

// attempts knows for which partitions a kind of transfer is under way, and for which it backs off.
type attempts = jobs.Partitions[metadata.TopicPartition]

func (m *Manager) newAttempts(interval time.Duration) *attempts {
	return jobs.NewPartitions(interval, func(tp metadata.TopicPartition) string {
		return fmt.Sprintf("%s-%d", m.topic(tp), tp.Partition)
	})
}

// leads reports whether tp is led here.
func (m *Manager) leads(tp metadata.TopicPartition) bool {
	p, err := m.cfg.Partitions.Partition(tp)
	return err == nil && p.Leading()
}
