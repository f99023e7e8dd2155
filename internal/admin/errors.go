package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
)

var errNoBucket = errors.New("varve.bucket.url is not set: give it in the configuration file, or as VARVE_BUCKET_URL")

// whyNotMade explains err, with which the transaction has failed that makes topic name.
func whyNotMade(name string, err error) error {
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists):
		return nameTaken(name)
	case postgres.MayHaveCommitted(err):
		return fmt.Errorf("%w. Topic %s may have been made, and is whole then: repeat the command, which makes it "+
			"or says that it exists", err, name)
	}
	return err
}

// whyNotRestorable says that no deleted topic has the name. An earlier attempt, or another
// operator, may have brought it back as topic as.
func whyNotRestorable(ctx context.Context, store *postgres.Store, name, as string) error {
	if im, err := store.Snapshot(ctx); err == nil && im.ByName[as] != nil {
		return fmt.Errorf("no deleted topic %s can be restored, and a topic %s already exists: it may be back already",
			name, as)
	}
	return fmt.Errorf("no deleted topic %s can be restored: see varve topic deleted", name)
}

// nameTaken says that a topic cannot come back under a name.
func nameTaken(name string) error {
	return fmt.Errorf("a topic %s already exists: choose another name", name)
}
