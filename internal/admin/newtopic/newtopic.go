// Package newtopic has what forks and restores share: both make a topic of segments that are in the bucket.
package newtopic

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/metadata"
)

// Check returns why a topic cannot be made. Else that would come out when its segments are
// there, perhaps after hours of copying.
func Check(ctx context.Context, store *postgres.Store, im *metadata.Image, name string) error {
	if im.ByName[name] != nil {
		return nameTaken(name)
	}
	assignment, err := metadata.Place(im.Brokers, 0, 1, 1, 0)
	if err != nil {
		return err
	}
	checked, err := store.CreateTopics(ctx, []metadata.NewTopic{{Name: name, Assignment: assignment}}, true)
	if err != nil {
		return err
	}
	return checked[0].Err
}

// WhyNotMade explains err, with which the transaction has failed that makes topic name.
func WhyNotMade(name string, err error) error {
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists):
		return nameTaken(name)
	case postgres.MayHaveCommitted(err):
		return fmt.Errorf("%w. Topic %s may have been made, and is whole then: repeat the command, which makes it "+
			"or says that it exists", err, name)
	}
	return err
}

// nameTaken says that a topic cannot come back under a name.
func nameTaken(name string) error {
	return fmt.Errorf("a topic %s already exists: choose another name", name)
}

// FirstGap returns the first offsets in [start, end) that none of rows has. rows are by offset.
func FirstGap(rows []metadata.RemoteSegment, start, end int64) (from, to int64, found bool) {
	from = start
	for i := range rows {
		if rows[i].BaseOffset > from {
			return from, min(rows[i].BaseOffset, end), from < end
		}
		from = max(from, rows[i].EndOffset)
	}
	return from, end, from < end
}
