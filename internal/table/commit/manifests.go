package commit

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

const (
	// smallManifest is the number of files up to which a manifest is always merged into the next one.
	smallManifest = 16
	// maxManifestColumns bounds a manifest's files times their columns, and so its decoded size at about 3 MB.
	maxManifestColumns = 1 << 14
)

// A manifestWriter makes the manifests of a new snapshot.
type manifestWriter struct {
	*planner
	snapshot       iceberg.Snapshot
	pending        []iceberg.Entry
	written        []iceberg.Manifest
	added, removed totals
	deletes        totals // all
	err            error  // the first one
}

// write returns the manifest list, newest first.
func (w *manifestWriter) write() ([]iceberg.Manifest, error) {
	kept, err := w.removeFiles()
	if err != nil {
		return nil, err
	}
	if w.Add != nil {
		for f, err := range w.Add {
			if err != nil {
				return nil, err
			}
			w.added.add(f)
			w.putNew(f)
		}
	}

	// The new manifest absorbs those of up to twice its size. So sizes grow geometrically, and an entry is copied a
	// logarithmic number of times.
	slices.SortStableFunc(kept, func(a, b iceberg.Manifest) int { return a.LiveFiles() - b.LiveFiles() })
	for ; len(kept) > 0; kept = kept[1:] {
		if n := kept[0].LiveFiles(); n > max(smallManifest, 2*len(w.pending)) || n+len(w.pending) > w.maxEntries() {
			break
		}
		entries, err := w.Entries(kept[0])
		if err != nil {
			return nil, err
		}
		w.rewrite(kept[0], entries, nil)
	}
	w.flush()
	w.writeDeletes()
	slices.SortStableFunc(kept, func(a, b iceberg.Manifest) int { return int(b.SequenceNumber - a.SequenceNumber) })
	return append(w.written, kept...), w.err
}

// removeFiles rewrites the manifests that have files to remove, and returns the others.
func (w *manifestWriter) removeFiles() (kept []iceberg.Manifest, err error) {
	remove := map[string]bool{}
	for _, key := range w.Remove {
		remove[w.Location.Path(key)] = true
	}
	for _, m := range w.searchOrder() {
		if m.Content == iceberg.PositionDeletes {
			w.next.Retired = append(w.next.Retired, w.Location.Key(m.Path))
			continue
		}
		var entries []iceberg.Entry
		if len(remove) > 0 && (w.Unaffected == nil || !w.Unaffected(m)) {
			if entries, err = w.Entries(m); err != nil {
				return nil, err
			}
		}
		if !slices.ContainsFunc(entries, func(e iceberg.Entry) bool { return remove[e.File.Path] }) {
			kept = append(kept, m)
			continue
		}
		w.rewrite(m, entries, remove)
		if len(w.pending) > 4*smallManifest {
			w.flush() // new files are soon replaced, which would copy all of these again
		}
	}
	if len(remove) > 0 {
		return nil, fmt.Errorf("%w: %d files to remove are not in it", table.ErrConflict, len(remove))
	}
	return kept, nil
}

// searchOrder returns the manifests, first those that most likely have files to remove: whose sequence numbers span
// that of such a file, and begin closest to it.
func (w *manifestWriter) searchOrder() []iceberg.Manifest {
	oldest := int64(math.MaxInt64) // metadata that was written anew gave its number to all earlier files
	for _, m := range w.Manifests {
		oldest = min(oldest, m.MinSequenceNumber)
	}
	distances := make(map[string]int64, len(w.Manifests))
	for _, m := range w.Manifests {
		distance := int64(math.MaxInt64)
		for _, added := range w.RemovedFrom {
			if n := max(added, oldest); added > 0 && m.MinSequenceNumber <= n && n <= m.SequenceNumber {
				distance = min(distance, n-m.MinSequenceNumber)
			}
		}
		distances[m.Path] = distance
	}
	return slices.SortedStableFunc(slices.Values(w.Manifests),
		func(a, b iceberg.Manifest) int { return cmp.Compare(distances[a.Path], distances[b.Path]) })
}

// rewrite retires a manifest and takes over its files. It deletes from remove the paths that it finds.
func (w *manifestWriter) rewrite(m iceberg.Manifest, entries []iceberg.Entry, remove map[string]bool) {
	w.next.Retired = append(w.next.Retired, w.Location.Key(m.Path))
	for _, e := range entries {
		if e.Status == iceberg.Deleted {
			continue
		}
		e.Status = iceberg.Existing
		if remove[e.File.Path] {
			delete(remove, e.File.Path)
			w.removed.add(e.File)
			e.Status, e.SnapshotID = iceberg.Deleted, w.snapshot.ID
			// Bounds are values of records, which an erasure must not leave behind.
			e.File = iceberg.NewDataFile(e.File.Path, e.File.Bytes, iceberg.Metrics{Rows: e.File.Rows})
		}
		w.put(e)
	}
}

func (w *manifestWriter) maxEntries() int {
	return max(2*smallManifest, maxManifestColumns/max(1, countLeaves(w.Table.Schema.Fields)))
}

func countLeaves(fields []iceberg.Field) (n int) {
	for _, f := range fields {
		n += max(1, countLeaves(f.Fields))
	}
	return n
}

// writeDeletes lists all delete files anew. Most of them change in a commit.
func (w *manifestWriter) writeDeletes() {
	for _, e := range w.Deletes.Kept {
		e.Status = iceberg.Existing
		w.deletes.add(e.File)
		w.put(e)
	}
	w.next.Deletes, w.next.Retired = map[string]int64{}, append(w.next.Retired, w.Deletes.Retired...)
	for _, d := range w.Deletes.Add {
		key := w.addObject(deletesName(d.DataKey, d.Kind), "parquet", d.Data)
		f := iceberg.NewDeleteFile(w.Location.Path(key), int64(len(d.Data)), d.Rows, w.Location.Path(d.DataKey))
		w.next.Deletes[key] = d.Rows
		w.deletes.add(f)
		w.putNew(f)
	}
	w.flush()
}

func (w *manifestWriter) putNew(f iceberg.DataFile) {
	w.put(iceberg.Entry{Status: iceberg.Added, SnapshotID: w.snapshot.ID, File: f,
		SequenceNumber: w.snapshot.SequenceNumber, FileSequenceNumber: w.snapshot.SequenceNumber})
}

func (w *manifestWriter) put(e iceberg.Entry) {
	if w.pending = append(w.pending, e); len(w.pending) >= w.maxEntries() {
		w.flush()
	}
}

func (w *manifestWriter) flush() {
	if len(w.pending) > 0 && w.err == nil {
		m, data, err := iceberg.WriteManifest(w.schema, &w.snapshot, w.pending)
		m.Path = w.Location.Path(w.addObject(fmt.Sprint("m", len(w.written)), "avro", data))
		w.written, w.err = append(w.written, m), err
	}
	w.pending = w.pending[:0]
}
