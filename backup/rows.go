package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash/maphash"
	"io"

	"varve/internal/base/progress"
	"varve/tiering"
)

// stream hands t's rows to read. They go through a pipe, so that the table is never in memory as a
// whole.
func (t *Table) stream(ctx context.Context, bucket tiering.Bucket, read func(rows io.Reader) error) error {
	rows, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := t.writeRows(ctx, bucket, w)
		w.CloseWithError(err)
		written <- err
	}()

	err := read(rows)
	_ = rows.Close() // ends what writes to it, if read has not read all

	// Of why rows could not be read, a database returns only the text.
	unread := <-written
	if unread != nil && !errors.Is(unread, io.ErrClosedPipe) {
		return unread
	}
	return err
}

// writeRows writes t's rows to w. Of those with the same first column it writes only the one that
// counts. The error is a *CheckpointError if a part is missing or damaged.
func (t *Table) writeRows(ctx context.Context, bucket tiering.Bucket, w io.Writer) error {
	step := progress.Begin(ctx, "reading the parts of "+t.Name, len(t.Parts))
	defer step.End()
	if t.Since == nil {
		if _, err := io.WriteString(w, t.Rows); err != nil {
			return err
		}
		for _, part := range t.Parts {
			rows, err := part.read(ctx, bucket)
			if err != nil {
				return err
			}
			if _, err := w.Write(rows); err != nil {
				return err
			}
			step.Add(1)
		}
		return nil
	}

	// The newest come first, so that what was written once is never taken back.
	newer := latest{w: w, seen: map[[2]uint64]struct{}{},
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	if err := newer.write([]byte(t.Rows), true); err != nil {
		return err
	}

	// Parts before Changes come from one reading of the whole table, and have no row
	// twice. So the ids of these rows, which may be millions, are not remembered.
	for i := len(t.Parts) - 1; i >= 0; i-- {
		rows, err := t.Parts[i].read(ctx, bucket)
		if err != nil {
			return err
		}
		if err := newer.write(rows, i >= t.Since.Changes); err != nil {
			return err
		}
		step.Add(1)
	}
	return nil
}

// read returns the rows of p.
func (p Part) read(ctx context.Context, bucket tiering.Bucket) ([]byte, error) {
	packed, err := get(ctx, bucket, p.Key, p.Bytes)
	if err != nil {
		return nil, err
	}

	rows, err := decompressor.DecodeAll(packed, nil)
	if err != nil {
		return nil, &CheckpointError{p.Key, err}
	}

	if digest := sha256.Sum256(rows); hex.EncodeToString(digest[:]) != p.Sum {
		return nil, &CheckpointError{p.Key, tiering.ErrChecksum}
	}
	return rows, nil
}

// latest writes rows whose first column was not seen yet.
type latest struct {
	w     io.Writer
	seen  map[[2]uint64]struct{} // hashes, because millions of rows may have changed
	seeds [2]maphash.Seed
}

// write writes rows. With remember, older rows with the same first column do not count any more.
func (l *latest) write(rows []byte, remember bool) error {
	kept := make([]byte, 0, len(rows))
	for len(rows) > 0 {
		end := bytes.IndexByte(rows, '\n') + 1
		if end == 0 {
			end = len(rows)
		}
		row := rows[:end]
		rows = rows[end:]

		// A line without other columns stands for a deleted row.
		first, _, exists := bytes.Cut(bytes.TrimSuffix(row, []byte{'\n'}), []byte{'\t'})
		id := [2]uint64{maphash.Bytes(l.seeds[0], first), maphash.Bytes(l.seeds[1], first)}
		if _, found := l.seen[id]; found {
			continue
		}

		if remember {
			l.seen[id] = struct{}{}
		}
		if exists {
			kept = append(kept, row...)
		}
	}
	_, err := l.w.Write(kept)
	return err
}
