package broker

import (
	"context"

	"varve/internal/base/jobs"
	"varve/internal/broker/preflight"
	"varve/internal/registry/changelog"
	"varve/metadata"
)

// wireSchemaLog loads the registry's state, and has it follow the metadata. It needs the tier.
func (b *broker) wireSchemaLog(ctx context.Context) error {
	b.schemaLog = changelog.New(changelog.Config{Store: b.store.Registry(), Bucket: b.bucket, Owner: b.tier,
		Refused: b.publisher.Refused, Logger: b.log})
	b.publisher.OnImage(func(*metadata.Image) { b.schemaLog.Notify() })
	return preflight.WithPostgres(ctx, b.log, func() error { return b.schemaLog.Load(ctx) })
}

// schemaLogJob is the log's job. The first schema also triggers a backup: a restore needs one, and that of the
// cluster's start may have failed.
func (b *broker) schemaLogJob() jobs.Job {
	isEmpty := func() bool { return b.schemaLog.State().Stats().Versions == 0 }
	job, wasEmpty := b.schemaLog.Job(), isEmpty()
	follow := job.RunOnce
	job.RunOnce = func(ctx context.Context) error {
		err := follow(ctx)
		if wasEmpty && !isEmpty() && b.backups != nil {
			wasEmpty = false
			b.backups.Wake()
		}
		return err
	}
	return job
}
