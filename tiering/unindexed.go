package tiering

import (
	"context"
	"errors"
	"io"

	"varve/commitlog"
	"varve/metadata"
)

// When the bucket has lost the index of a live segment, the segment's bytes still tell what it
// takes to read it, and whose history they are. All of them have to be read for that. They do not
// tell which transactions were aborted, nor what producers did before.

// inOrder lets a stream be read as an io.ReaderAt of which each read begins where the last one
// ended.
type inOrder struct{ io.Reader }

func (s inOrder) ReadAt(p []byte, _ int64) (int, error) { return io.ReadFull(s.Reader, p) }

// summarizeObject is Summarize for the bytes of a live segment in the bucket.
func summarizeObject(body io.Reader, row *metadata.RemoteSegment) (Summary, error) {
	segment := commitlog.SegmentInfo{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes}
	s, err := Summarize(inOrder{body}, segment, nil)
	if err == nil && s.CRC32C != row.LogCRC32C {
		err = ErrChecksum
	}
	if err != nil {
		return Summary{}, &ObjectError{"get", LogKey(row), err}
	}
	return s, nil
}

// summarizeBytes reads the bytes of a live segment in the bucket.
func summarizeBytes(ctx context.Context, b Bucket, row *metadata.RemoteSegment) (Summary, error) {
	body, err := getLog(ctx, b, row)
	if err != nil {
		return Summary{}, err
	}
	defer func() { _ = body.Close() }()
	return summarizeObject(body, row)
}

// tableOfBytes makes the chunk table of a segment without its index. That takes as long as the
// bucket sends something. lost is why the index could not be read.
func (r *Reader) tableOfBytes(row *metadata.RemoteSegment, lost error) (*Bundle, error) {
	body, err := r.get(r.ctx, row, 0, row.LogBytes)
	if err != nil {
		return nil, err
	}
	defer body.Close()

	s, err := summarizeObject(body, row)
	if err != nil {
		return nil, err
	}

	r.log.Error("the bucket has lost the index of a live segment", "topic", r.manager.topic(row.TopicPartition),
		"partition", row.TopicPartition.Partition, "key", IdxKey(row),
		"hint", "its records are read without, and the leader makes it anew; let no lifecycle rule expire objects")
	r.manager.suspects.add(row.ID, lost)
	return &Bundle{Chunks: s.Chunks}, nil
}

// epochsOfBytes is epochsOf for a last segment without its index, which p's log cannot replace.
func (m *Manager) epochsOfBytes(ctx context.Context, p partition,
	rows []metadata.RemoteSegment) ([]commitlog.EpochEntry, error) {
	row := &rows[len(rows)-1]
	s, err := summarizeBytes(ctx, m.cfg.Bucket, row)

	// Nothing is left to compare the log with, and later records must not wait for the lost ones.
	if errors.Is(err, ErrNotFound) && m.lost(ctx, err) {
		m.suspects.add(row.ID, err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	m.log.Error("the bucket has lost the index of a live segment", "topic", p.Topic(), "partition", p.Key().Partition,
		"key", IdxKey(row),
		"hint", "uploads go on without, and the leader makes it anew; let no lifecycle rule expire objects")
	m.suspects.add(row.ID, ErrNotFound)

	// The segment's batches name their own epochs only. Those before it come from the
	// segments before it.
	before, err := m.epochsOf(ctx, p, rows[:len(rows)-1])
	return append(before, s.Epochs...), err
}
