package restore

import (
	"context"
	"fmt"

	"varve/backup"
	"varve/internal/store/image"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// A Summary has what it takes to tell whether a database is older than a backup.
type Summary postgres.ComparedBackup

// SummarizeNewest returns the summary of the backup that a restore would take. Its errors are those of
// backup.UseNewest.
func SummarizeNewest(ctx context.Context, bucket tiering.Bucket) (s *Summary, err error) {
	err = backup.UseNewest(ctx, bucket, func(error) {}, func(c *backup.Checkpoint) (err error) {
		s, err = summarize(ctx, bucket, c)
		return err
	})
	return s, err
}

func summarize(ctx context.Context, bucket tiering.Bucket, c *backup.Checkpoint) (*Summary, error) {
	writer, err := c.Writer(ctx, bucket)
	if err != nil {
		return nil, err
	}
	s := &Summary{Moment: c.Moment, Restore: writer.Restore, Topics: map[string]string{}}
	err = c.EachRow(ctx, bucket, "meta_version", []string{"server_start"}, func(values []string) error {
		s.ServerStart = values[0]
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = c.EachRow(ctx, bucket, "broker_config", []string{"broker_id", "name"}, func(values []string) error {
		if values[0] == fmt.Sprint(image.UncomparedID) {
			s.Uncompared = append(s.Uncompared, values[1])
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s, c.EachRow(ctx, bucket, "topic", []string{"topic_id", "name"}, func(values []string) error {
		s.Topics[values[0]] = values[1]
		return nil
	})
}

// Compare is postgres.CompareBackup for the database at url.
func (s *Summary) Compare(ctx context.Context, url string) (c postgres.Comparison, ok bool, err error) {
	return postgres.CompareBackup(ctx, url, postgres.ComparedBackup(*s))
}
