package changelog

import (
	"context"
	"errors"
	"maps"
	"slices"

	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

// insertRows is how many rows one transaction inserts.
const insertRows = 256

// Fetched is the result of Fetch.
type Fetched struct {
	Entries int // that the database has now
	Added   int // of those, read from the bucket
	// Lost has the keys of damaged objects that the database lacks, and the first key of each gap in the log.
	Lost []string

	last     position   // in the bucket
	uncopied []position // only in the database
}

// Fetch inserts the entries that only the bucket has, and reads no other object. It writes nothing to the bucket, and
// may be repeated. The next broker that reads the log publishes the entries.
func Fetch(ctx context.Context, store logstore.Store, bucket tiering.Bucket) (f Fetched, err error) {
	listed, err := list(ctx, bucket, position{})
	if err != nil {
		return f, err
	}
	stored, err := store.Positions(ctx)
	if err != nil {
		return f, err
	}
	f.last = listed.last()
	for _, p := range stored {
		if !listed[p] {
			f.uncopied = append(f.uncopied, p)
		}
		delete(listed, p)
	}

	wanted := slices.SortedFunc(maps.Keys(listed), position.Compare)
	for batch := range slices.Chunk(wanted, insertRows) {
		rows, broken, err := getAll(ctx, bucket, batch)
		if err == nil {
			err = store.Insert(ctx, rows)
		}
		if err != nil {
			return f, err
		}
		f.Added += len(rows)
		for _, p := range broken {
			f.Lost = append(f.Lost, keyOf(p))
		}
	}
	f.Entries = len(stored) + f.Added
	f.Lost = append(f.Lost, gaps(append(stored, wanted...))...)
	return f, nil
}

// gaps sorts positions, and returns the first key of each run of missing sequence numbers.
func gaps(positions []position) (keys []string) {
	slices.SortFunc(positions, position.Compare)
	var before position
	var highest int64
	for _, p := range positions {
		next := highest + 1
		if p.Epoch == before.Epoch {
			next = before.Seq + 1
		}
		if p.Seq > next {
			keys = append(keys, keyOf(position{Epoch: p.Epoch, Seq: next}))
		}
		before, highest = p, max(highest, p.Seq)
	}
	return keys
}

// getAll returns the intact objects, and the positions of those that are damaged or missing.
func getAll(ctx context.Context, bucket tiering.Bucket,
	positions []position) (intact []logstore.Row, broken []position, err error) {
	rows := make([]*logstore.Row, len(positions))
	err = inParallel(ctx, len(positions), func(ctx context.Context, i int) error {
		row, err := get(ctx, bucket, positions[i])
		if errors.Is(err, errDamaged) || errors.Is(err, tiering.ErrChecksum) || errors.Is(err, tiering.ErrNotFound) {
			return nil
		}
		rows[i] = &row
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	for i, row := range rows {
		if row == nil {
			broken = append(broken, positions[i])
		} else {
			intact = append(intact, *row)
		}
	}
	return intact, broken, nil
}

// upload copies rows to the bucket. The published and the pending one go last, since Log.compare takes the published
// one's object as proof of all before it.
func upload(ctx context.Context, store logstore.Store, bucket tiering.Bucket, positions []position) error {
	older, newer := max(len(positions)-2, 0), max(len(positions)-1, 0)
	for _, part := range [][]position{positions[:older], positions[older:newer], positions[newer:]} {
		err := inParallel(ctx, len(part), func(ctx context.Context, i int) error {
			row, err := readRow(ctx, store, part[i])
			if err != nil {
				return err
			}
			return put(ctx, bucket, row)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
