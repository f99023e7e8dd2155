package objstore

import (
	"context"
	"errors"
	"strings"
)

// A Mark follows the owner's name in a store that is no longer, or not yet, the cluster's bucket. So brokers of any
// release take it for somebody else's.
type Mark string

// The marks.
const (
	MovedAway  Mark = " (moved away)"
	Incomplete Mark = " (incomplete copy)"
	Unmarked   Mark = ""
)

// SetMark writes the owner object with a mark.
func SetMark(ctx context.Context, b Bucket, owner Owner, mark Mark) error {
	return writeOwner(ctx, b, owner.String()+string(mark), false)
}

// WithoutMark returns the owner that the text of an owner object names.
func WithoutMark(text string) string {
	return strings.TrimSuffix(strings.TrimSuffix(text, string(MovedAway)), string(Incomplete))
}

// markError returns why nobody may use a store whose owner object has this text, or nil.
func markError(text string) error {
	switch {
	case strings.HasSuffix(text, string(MovedAway)):
		return errors.New("`varve tier move` has taken the cluster away from this bucket: give the URL of the new one")
	case strings.HasSuffix(text, string(Incomplete)):
		return errors.New("`varve tier move` has not finished copying to this bucket: give the URL of the old one")
	}
	return nil
}

// CheckUnmarked returns an error if a move has left b, or has not filled it yet.
func CheckUnmarked(ctx context.Context, b Bucket) error {
	text, err := ReadOwner(ctx, b)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	return markError(text)
}
