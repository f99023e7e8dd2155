package commit

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/tiering"
)

// A Later is a version of a table that is newer than a backup.
type Later struct {
	Files                 []string // keys of its data files, sorted
	SchemaID, LastFieldID int

	key      string
	sequence int64
}

// versionOf returns the number in the key of a metadata file, and 0 for the empty key.
func versionOf(key string) int {
	text, _, _ := strings.Cut(path.Base(key), "-")
	number, _ := strconv.Atoi(text)
	return number
}

// FindLater returns the newest version after t that is whole in the bucket, or nil. It may be that of a commit that
// failed, so it tells only which files to distrust.
func FindLater(ctx context.Context, b tiering.Bucket, t *table.Table) (*Later, error) {
	var all []*Later
	err := b.List(ctx, t.Prefix()+"metadata/", "", func(o tiering.ObjectInfo) bool {
		if strings.HasSuffix(o.Key, "metadata.json") && versionOf(o.Key) > versionOf(t.MetadataKey) {
			all = append(all, &Later{key: o.Key, sequence: -1})
		}
		return true
	})
	if err != nil {
		return nil, err
	}

	// The numbers in keys repeat after a restore, unlike sequence numbers.
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(parallelRequests)
	for _, v := range all {
		reads.Go(func() error {
			m, err := read(reading, b, v.key, iceberg.ParseMetadata)
			if err == nil {
				v.sequence, v.SchemaID, v.LastFieldID = m.LastSequenceNumber, m.CurrentSchemaID, m.LastColumnID
			}
			return unlessDamage(err)
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(v *Later) bool { return v.sequence < t.Sequence })
	slices.SortFunc(all, func(a, b *Later) int { return cmp.Compare(b.sequence, a.sequence) })

	for _, v := range all {
		if v.Files, err = ReadFiles(ctx, b, v.key, 0); err == nil {
			slices.Sort(v.Files)
			return v, nil
		} else if unlessDamage(err) != nil {
			return nil, err
		}
	}
	return nil, nil
}

func unlessDamage(err error) error {
	if _, damaged := errors.AsType[*damageError](err); damaged {
		return nil
	}
	return err
}
