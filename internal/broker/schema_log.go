package broker

import (
	"context"

	"varve/internal/registry/changelog"
	"varve/metadata"
)

// wireSchemaLog loads the registry's state, and has it follow the metadata. It needs the tier.
func (b *broker) wireSchemaLog(ctx context.Context) error {
	b.schemaLog = changelog.New(changelog.Config{Store: b.store.Registry(), Bucket: b.bucket, Owner: b.tier,
		Refused: b.publisher.Refused, Logger: b.log})
	b.publisher.OnImage(func(*metadata.Image) { b.schemaLog.Notify() })
	return withPostgres(ctx, b.log, func() error { return b.schemaLog.Load(ctx) })
}
