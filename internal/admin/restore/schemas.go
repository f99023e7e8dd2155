package restore

import (
	"context"
	"fmt"

	"varve/internal/base/textfmt"
	"varve/internal/registry/changelog"
	"varve/internal/store/postgres"
)

// fetchSchemas adds the registry's changes that are later than the backup. It comes after segments and tail objects
// are listed: the source of a clone goes on, and each record's schema is in the bucket before the record.
func (o Options) fetchSchemas(ctx context.Context, store *postgres.Store, report *Report) error {
	changelog.AwaitWriters(ctx, o.takenOver)
	found, err := changelog.Fetch(ctx, store.Registry(), o.Bucket)
	if err != nil {
		return fmt.Errorf("reading schemas: %w", err)
	}
	if found.Entries > 0 {
		report.say("the schema registry has %s, %d of them later than the backup",
			textfmt.Count(found.Entries, "change"), found.Added)
	}
	report.LostSchemas = found.Lost
	for _, key := range found.Lost {
		report.say("%s is missing or damaged, and later than the backup: records with its schema cannot be decoded "+
			"until you import that with its id", key)
	}
	return nil
}
