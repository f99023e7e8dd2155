package backup

import (
	"context"
	"fmt"

	"varve/internal/base/textfmt"
	"varve/internal/registry/changelog"
	"varve/internal/registry/changelog/logstore"
)

// withRegistry is a Live or a Restored that has schemas, as postgres.Store does.
type withRegistry interface{ Registry() logstore.Store }

// compareSchemas notes whether a restore would lack changes of the schema registry.
func (d Drill) compareSchemas(ctx context.Context, restored Restored, out *Outcome) error {
	live, scratch := asRegistry(d.Live), asRegistry(restored)
	if live == nil || scratch == nil {
		return nil
	}
	lacking, err := changelog.Drill(ctx, live.Registry(), scratch.Registry(), d.Bucket)
	if out.SchemaChanges = len(lacking); len(lacking) > 0 {
		out.Findings = append(out.Findings, fmt.Sprintf("a restore would lack %s of the schema registry, such as %s: "+
			"`varve tier verify` repairs that", textfmt.Count(len(lacking), "change"), lacking[0]))
	}
	return err
}
