package segment

import (
	"context"
	"errors"
	"fmt"
	"io"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/internal/config"
	"varve/metadata"
)

// ErrDisagree says that the bytes of a live segment, its index and its row do not belong together.
var ErrDisagree = errors.New("bytes, index and metadata of the segment disagree")

// Verify reads all that the bucket has of a live segment: every batch with its checksum and
// offsets, and every part of the index. An error says what is wrong: ErrNotFound if an object is
// missing, and any other one but ErrUnavailable and that of ctx if one is damaged. ErrUnavailable
// also stands for a connection that broke, and for credentials without the right to read. paced may
// slow the reading down. With objstore.ErrIndexOnly the records are sound, and with skipindex.ErrDamaged all else is.
func Verify(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	paced func(io.Reader) io.Reader) error {
	b = objstore.Classifying{Bucket: b}
	bundle, size, err := fetchBundle(ctx, b, row)
	if Damaged(ctx, b, row, err) {
		return verifyWithoutIndex(ctx, b, row, paced, err)
	}
	if err != nil {
		return err
	}

	check, finish := checkSkipIndex(ctx, b, row, size)
	s, err := summarizePaced(ctx, b, row, paced, check)
	if err != nil {
		return err
	}

	switch {
	case !bundle.describes(row, s):
		return fmt.Errorf("%w: the index has %d chunks, the segment %d: %w", ErrDisagree, len(bundle.Chunks),
			len(s.Chunks), objstore.ErrIndexOnly)
	case s.MaxTimestamp != row.MaxTimestamp:
		return fmt.Errorf("%w: the newest record is of %d, not of %d", ErrDisagree, s.MaxTimestamp, row.MaxTimestamp)
	}
	return finish()
}

// verifyWithoutIndex returns lost, the error of the index, and says whether the records are affected, too.
func verifyWithoutIndex(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	paced func(io.Reader) io.Reader, lost error) error {
	_, err := summarizePaced(ctx, b, row, paced, nil)
	switch {
	case err == nil:
		return fmt.Errorf("%w: %w", lost, objstore.ErrIndexOnly)
	case Damaged(ctx, b, row, err):
		return fmt.Errorf("%w, and %w", lost, err)
	}
	return err // the records may be intact
}

func summarizePaced(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	paced func(io.Reader) io.Reader, visit func(record.Batch)) (Summary, error) {
	body, err := getObject(ctx, b, row)
	if err != nil {
		return Summary{}, err
	}
	defer func() { _ = body.Close() }()
	return summarizeObject(paced(body), row, visit)
}

// VerifyMetadata is Verify without reading a batch. It reads the index, and compares what a HEAD request
// says of the .log object: its size, and its checksum if the store tells it. S3 does not count that as
// an access, so a cold object stays cold.
func VerifyMetadata(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) error {
	b = objstore.Classifying{Bucket: b}
	bundle, size, err := fetchBundle(ctx, b, row)
	if err != nil {
		return err
	}
	info, err := b.Stat(ctx, LogKey(row))
	switch {
	case err != nil:
		return err
	case info.Size != row.ObjectBytes():
		err = fmt.Errorf("%w: %d bytes, not %d", ErrDisagree, info.Size, row.ObjectBytes())
	case info.CRC32C != nil && *info.CRC32C != bundle.ObjectCRC32C():
		err = objstore.ErrChecksum
	case config.IsArchiveClass(info.StorageClass):
		err = fmt.Errorf("it was moved to storage class %s, which consumers cannot read", info.StorageClass)
	default:
		_, finish := checkSkipIndex(ctx, b, row, size)
		return finish()
	}
	return &objstore.ObjectError{Op: "stat", Key: LogKey(row), Err: err}
}

// SaysDamaged reports whether err says that an object is missing, or has other bytes than were
// written. A store that does not answer, or that refuses, says nothing of the kind.
func SaysDamaged(err error) bool {
	var bundle *BundleError
	for _, damage := range []error{objstore.ErrNotFound, objstore.ErrChecksum, ErrDisagree, ErrDamaged, ErrDisplaced} {
		if errors.Is(err, damage) {
			return true
		}
	}
	return errors.As(err, &bundle) || errors.Is(err, skipindex.ErrDamaged)
}

// Damaged reports whether err, with which a live segment could not be read, says that one of its
// objects is damaged or missing. An object that was cut short looks like a read that broke off: the
// store is asked for the sizes then.
func Damaged(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, err error) bool {
	if err == nil || SaysDamaged(err) {
		return err != nil
	}
	if errors.Is(err, objstore.ErrUnavailable) || ctx.Err() != nil {
		return false
	}

	for key, size := range map[string]int64{LogKey(row): row.ObjectBytes(), IdxKey(row): row.IdxBytes} {
		if info, err := b.Stat(ctx, key); err == nil && info.Size != size {
			return true
		}
	}
	return false
}

// IsLost reports whether err, of CopySegment, says that the original is missing or damaged.
func IsLost(err error) bool {
	var object *objstore.ObjectError
	if !errors.As(err, &object) || object.Op == "verify" { // that is about the copy
		return false
	}
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrChecksum) || object.Op == "decode"
}

// A Condition is what the bucket still has of a live segment.
type Condition struct {
	Problem error   // nil: nothing is wrong
	Bundle  *Bundle // nil: the index is damaged or missing
	Bytes   bool    // the segment's bytes are sound
}

// Examine reads both objects of a live segment. An error says that their condition cannot be told.
func Examine(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (c Condition, err error) {
	var size int64
	c.Bundle, size, err = fetchBundle(ctx, b, row)
	if err != nil {
		if !Damaged(ctx, b, row, err) {
			return c, err
		}
		c.Problem = err
		c.Bundle, size = nil, row.IdxBytes
	}

	check, finish := checkSkipIndex(ctx, b, row, size)
	s, err := summarizeBytes(ctx, b, row, check)
	switch {
	case err != nil && !Damaged(ctx, b, row, err):
		return c, err
	case err != nil:
		c.Problem = errors.Join(c.Problem, err)
		return c, nil
	}

	// The checksum in the row vouches for the bytes, so the index is wrong.
	c.Bytes = true
	if c.Bundle != nil && !c.Bundle.describes(row, s) {
		c.Problem = ErrDisagree
		c.Bundle = nil
	}
	if err = finish(); SaysDamaged(err) {
		c.Problem, err = errors.Join(c.Problem, err), nil
	}
	return c, err
}
