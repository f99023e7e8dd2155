package postgres

import (
	"context"
	"maps"
	"slices"

	"varve/internal/store/image"
	"varve/internal/store/restore"
	"varve/metadata"
)

// A Comparison says what a database lacks of a backup in the bucket.
type Comparison = restore.Comparison

// A ComparedBackup is what CompareBackup needs to know of one.
type ComparedBackup = restore.Backup

// CompareBackup compares the database at url with a backup. It changes nothing. ok is false if they cannot be compared.
func CompareBackup(ctx context.Context, url string, b ComparedBackup) (c Comparison, ok bool, err error) {
	return restore.CompareBackup(ctx, url, b)
}

// NoteUncomparedStart stores the version of the database at url for CompareBackup, before a broker raises it.
func NoteUncomparedStart(ctx context.Context, url string) error {
	return restore.NoteUncomparedStart(ctx, url)
}

// ForgetUncomparedStarts removes notes of NoteUncomparedStart, by their names in UncomparedStarts.
func ForgetUncomparedStarts(ctx context.Context, url string, starts []string) error {
	return restore.ForgetUncomparedStarts(ctx, url, starts)
}

// UncomparedStarts returns the names of the notes of NoteUncomparedStart that im has.
func UncomparedStarts(im *metadata.Image) []string {
	return slices.Sorted(maps.Keys(im.BrokerConfigs[image.UncomparedID]))
}
