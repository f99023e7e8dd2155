package commit

import (
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/latest"
)

const superseded, hidden = table.SupersededDeletes, table.HiddenDeletes

// deletesName begins the name of a delete file. A nonce and a checksum follow.
func deletesName(dataKey, kind string) string { return kind + "-" + cutParts(dataKey, 1) }

// cutParts returns the name of an object without its last n parts.
func cutParts(key string, n int) string {
	parts := strings.Split(path.Base(key), "-")
	return strings.Join(parts[:max(0, len(parts)-n)], "-")
}

// Superseded returns a function that gives the delete file with a data file's superseded rows, or the zero File.
func (c *Committer) Superseded(ctx context.Context, t *table.Table) (func(table.File) table.File, error) {
	return c.deleteFiles(ctx, t, superseded)
}

// Hidden is Superseded for the hidden rows.
func (c *Committer) Hidden(ctx context.Context, t *table.Table) (func(table.File) table.File, error) {
	return c.deleteFiles(ctx, t, hidden)
}

func (c *Committer) deleteFiles(ctx context.Context, t *table.Table, kind string) (func(table.File) table.File, error) {
	byName := map[string]table.File{}
	if t.Latest {
		filter := table.Filter{Prefix: t.Prefix() + "metadata/" + kind, States: []table.State{table.Live}}
		for o, err := range c.cfg.Store.Objects(ctx, filter) {
			if err != nil {
				return nil, err
			}
			byName[cutParts(o.Key, 2)] = o.File
		}
	}
	return func(f table.File) table.File { return byName[deletesName(f.Key, kind)] }, nil
}

// ReadDeletes reads a delete file by its key or path. The empty one has no rows.
func (c *Committer) ReadDeletes(ctx context.Context, t *table.Table, key string) (datafile.Positions, error) {
	if key == "" {
		return nil, nil
	}
	rows, err := read(ctx, c.cfg.Bucket, key, datafile.ReadDeletes)
	return rows, c.repairAfter(ctx, t, err)
}

// remaining returns the data files that a change leaves, and all delete files by their deletesName.
func remaining(change *Change) (data []table.File, deletes map[string]iceberg.Entry, _ error) {
	deletes = map[string]iceberg.Entry{}
	for _, m := range change.Manifests {
		entries, err := change.Entries(m)
		if err != nil {
			return nil, nil, err
		}
		for _, e := range entries {
			if key := keyOf(e.File.Path); m.Content == iceberg.PositionDeletes {
				deletes[cutParts(key, 2)] = e
			} else if e.Status != iceberg.Deleted && !slices.Contains(change.Remove, key) {
				data = append(data, table.File{Key: key, Bytes: e.File.Bytes})
			}
		}
	}
	return data, deletes, nil
}

// Keys returns what compares the rows that t has now by their decoded keys.
func (c *Committer) Keys(t *table.Table) (latest.Keys, error) {
	decoder, err := c.cfg.Keys(t.Topic, t.TopicName)
	return latest.Keys{Field: table.KeyField(t.Schema), Decoder: decoder}, err
}

// resolve sets the Deletes of a change. A rewritten file counts as new, so positions never have to be translated.
func (c *Committer) resolve(ctx context.Context, change *Change, added []table.File) error {
	data, before, err := remaining(change)
	if err != nil {
		return err
	}
	var keys latest.Keys
	if table.KeyField(change.Table.Schema) != 0 {
		if keys, err = c.Keys(&change.Table); err != nil {
			return err
		}
	}
	// Before it had the column, the table has compared bytes. So it may have several rows of one key.
	anew := change.Base != nil && change.Base.LastColumnID < keys.Field

	if err := c.cfg.Limits.Memory.Acquire(ctx, datafile.MaxMemory); err != nil {
		return err
	}
	defer c.cfg.Limits.Memory.Release(datafile.MaxMemory)

	type set struct {
		*latest.Deletes
		dataKey, kind string
	}
	var files []*latest.File
	var sets []set
	var addedBytes int64
	t, data := &change.Table, slices.Concat(added, data)
	for i, d := range data {
		f := &latest.File{Data: io.NewSectionReader(c.Open(ctx, t, d), 0, d.Bytes), Keys: keys,
			New: anew || i < len(added)}
		files = append(files, f)
		sets = append(sets, set{&f.Superseded, d.Key, superseded}, set{&f.Hidden, d.Key, hidden})
		if f.New {
			addedBytes += d.Bytes
		}
	}
	for _, s := range sets {
		if s.Rows, err = c.ReadDeletes(ctx, t, before[deletesName(s.dataKey, s.kind)].File.Path); err != nil {
			return err
		}
	}
	scratch, err := c.cfg.Limits.TempFile(2 * addedBytes) // an estimate
	if err != nil {
		return err
	}
	defer scratch.Close()
	err = latest.Resolve(ctx, files, scratch)
	if failed, ok := errors.AsType[*datafile.SourceError](err); ok && errors.Is(err, datafile.ErrDamaged) {
		return c.discardDamaged(ctx, t, data[failed.Index].Key, datafile.ErrDamaged)
	} else if err != nil {
		return err
	}

	for _, s := range sets {
		name := deletesName(s.dataKey, s.kind)
		if entry, exists := before[name]; exists && !s.Changed {
			change.Deletes.Kept = append(change.Deletes.Kept, entry)
			delete(before, name)
		} else if s.Changed {
			file, rows, err := datafile.WriteDeletes(c.cfg.Location().Path(s.dataKey), s.Rows)
			if err != nil {
				return err
			} else if rows > 0 {
				change.Deletes.Add = append(change.Deletes.Add, DeleteFile{s.dataKey, s.kind, rows, file})
			}
		}
	}
	for _, entry := range before {
		change.Deletes.Retired = append(change.Deletes.Retired, keyOf(entry.File.Path))
	}
	return nil
}
