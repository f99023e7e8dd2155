package tail

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"varve/internal/bucket/objstore"
)

// firstRead is how many bytes ReadDirectory asks for at first: enough for about 2,000 slices.
const firstRead = 64 << 10

// Info is what the store says of a tail object.
type Info struct {
	Key
	Size     int64     // bytes
	Modified time.Time // by the store's clock
}

// List returns the tail objects of all incarnations, by stream, sequence and revision. If one of them
// is not found later, a revision may have replaced it: list again.
func List(ctx context.Context, b objstore.Bucket) (all []Info, err error) {
	err = b.List(ctx, Prefix, "", func(o objstore.ObjectInfo) bool {
		if key, ok := ParseKey(o.Key); ok {
			all = append(all, Info{key, o.Size, o.Modified})
		}
		return true
	})
	return all, err
}

// ListAndProbe is List, and also asks for the objects behind the last one of each stream: a store's
// listing may lag.
func ListAndProbe(ctx context.Context, b objstore.Bucket) (all []Info, err error) {
	listed, err := List(ctx, b)
	if err != nil {
		return nil, err
	}
	for i, last := range listed {
		all = append(all, last)
		if i+1 < len(listed) && listed[i+1].Stream == last.Stream {
			continue
		}
		for next := (Key{Stream: last.Stream, Sequence: last.Sequence + 1}); ; next.Sequence++ {
			o, err := b.Stat(ctx, next.String())
			if errors.Is(err, objstore.ErrNotFound) {
				break
			}
			if err != nil {
				return nil, err
			}
			all = append(all, Info{next, o.Size, o.Modified})
		}
	}
	return all, nil
}

// Read fetches a whole object, and returns what Decode does. Errors are *objstore.ObjectError.
func Read(ctx context.Context, b objstore.Bucket, at Info) (*Object, error) {
	data, err := get(ctx, b, at, 0, at.Size)
	if err != nil {
		return nil, err
	}
	o, err := Decode(data)
	return o, objectError("decode", at.Key, err)
}

// ReadDirectory fetches an object without its batches, mostly by one request.
func ReadDirectory(ctx context.Context, b objstore.Bucket, at Info) (*Object, error) {
	o, err := readDirectoryOnce(ctx, b, at)
	if errors.Is(err, ErrDamaged) { // perhaps only in transit
		return readDirectoryOnce(ctx, b, at)
	}
	return o, err
}

func readDirectoryOnce(ctx context.Context, b objstore.Bucket, at Info) (*Object, error) {
	data, err := get(ctx, b, at, 0, firstRead)
	if size, _ := headSize(data); err == nil && size > int64(len(data)) {
		data, err = get(ctx, b, at, 0, size)
	}
	if err != nil {
		return nil, err
	}
	o, err := DecodeDirectory(data)
	return o, objectError("decode", at.Key, err)
}

// get reads what the object has of a range. A body that ends early is an error, but not damage.
func get(ctx context.Context, b objstore.Bucket, at Info, offset, length int64) ([]byte, error) {
	if length = min(length, at.Size-offset); length <= 0 {
		return nil, nil
	}
	body, err := b.Get(ctx, at.String(), offset, length)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()

	data := bytes.NewBuffer(make([]byte, 0, min(length, maxDirectoryBytes)+bytes.MinRead))
	_, err = io.CopyN(data, body, length)
	return data.Bytes(), objectError("get", at.Key, err)
}

func objectError(op string, key Key, err error) error {
	if err == nil {
		return nil
	}
	return &objstore.ObjectError{Op: op, Key: key.String(), Err: err}
}
