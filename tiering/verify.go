package tiering

import (
	"context"
	"errors"
	"fmt"
	"io"

	"varve/metadata"
)

// ErrDisagree says that the bytes of a live segment, its index and its row do not belong together.
var ErrDisagree = errors.New("bytes, index and metadata of the segment disagree")

// Verify reads all that the bucket has of a live segment: every batch with its checksum and
// offsets, and every part of the index. An error says what is wrong: ErrNotFound if an object is
// missing, and any other one but ErrUnavailable and that of ctx if one is damaged. ErrUnavailable
// also stands for a connection that broke, and for credentials without the right to read. paced may
// slow the reading down.
func Verify(ctx context.Context, b Bucket, row *metadata.RemoteSegment, paced func(io.Reader) io.Reader) error {
	b = judge{b}
	bundle, err := fetchBundle(ctx, b, row)
	if err != nil {
		return err
	}

	body, err := getLog(ctx, b, row)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	s, err := summarizeObject(paced(body), row)
	if err != nil {
		return err
	}

	switch {
	case !bundle.describes(row, s.Chunks):
		return fmt.Errorf("%w: the index has %d chunks, the segment %d", ErrDisagree, len(bundle.Chunks), len(s.Chunks))
	case s.MaxTimestamp != row.MaxTimestamp:
		return fmt.Errorf("%w: the newest record is of %d, not of %d", ErrDisagree, s.MaxTimestamp, row.MaxTimestamp)
	}
	return nil
}
