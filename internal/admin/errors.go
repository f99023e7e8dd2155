package admin

import (
	"context"
	"errors"
	"fmt"

	"varve/internal/store/postgres"
)

var errNoBucket = errors.New("varve.bucket.url is not set: give it in the configuration file, or as VARVE_BUCKET_URL")

// whyNotRestorable says that no deleted topic has the name. An earlier attempt, or another
// operator, may have brought it back as topic as.
func whyNotRestorable(ctx context.Context, store *postgres.Store, name, as string) error {
	if im, err := store.Snapshot(ctx); err == nil && im.ByName[as] != nil {
		return fmt.Errorf("no deleted topic %s can be restored, and a topic %s already exists: it may be back already",
			name, as)
	}
	return fmt.Errorf("no deleted topic %s can be restored: see varve topic deleted", name)
}
