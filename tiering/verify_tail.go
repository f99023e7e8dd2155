package tiering

import (
	"context"
	"errors"
	"slices"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

// TailPrefix is what the keys of all tail objects begin with.
const TailPrefix = tail.Prefix

// IsTailKey reports whether key names a tail object.
func IsTailKey(key string) bool {
	_, ok := tail.ParseKey(key)
	return ok
}

// VerifyTail checks the directory of a listed tail object. If that has a slice of a wanted topic, it
// reads and checks the whole object, and whole is true. An error that wraps ErrUnavailable says
// nothing about the object, and one that wraps ErrNotFound that it was deleted.
func VerifyTail(ctx context.Context, b Bucket, o ObjectInfo, wanted func(metadata.TopicID) bool) (whole bool,
	err error) {
	key, ok := tail.ParseKey(o.Key)
	if !ok {
		return false, &ObjectError{Op: "decode", Key: o.Key, Err: errors.New("it is no tail object")}
	}
	at, b := tail.Info{Key: key, Size: o.Size}, objstore.Classifying{Bucket: b}
	directory, err := tail.ReadDirectory(ctx, b, at)
	if err != nil || !slices.ContainsFunc(directory.Slices, func(s tail.Slice) bool { return wanted(s.TopicID) }) {
		return false, err
	}
	_, err = tail.Read(ctx, b, at)
	return true, err
}
