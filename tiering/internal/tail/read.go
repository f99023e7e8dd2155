package tail

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/bucket/objstore"
)

// firstRead is how many bytes ReadDirectory asks for at first: enough for about 2,000 slices.
const firstRead = 64 << 10

// parallelProbes is for how many streams ListAndProbe asks at a time.
const parallelProbes = 16

// Info is what the store says of a tail object.
type Info struct {
	Key
	Size     int64     // bytes
	Modified time.Time // by the store's clock
}

// List returns the tail objects of all incarnations, by stream, sequence and revision. If one of them
// is not found later, a revision may have replaced it: list again.
func List(ctx context.Context, b objstore.Bucket) ([]Info, error) { return list(ctx, b, Prefix, "") }

func list(ctx context.Context, b objstore.Bucket, prefix, after string) (all []Info, err error) {
	err = b.List(ctx, prefix, after, func(o objstore.ObjectInfo) bool {
		if key, ok := ParseKey(o.Key); ok {
			all = append(all, Info{key, o.Size, o.Modified})
		}
		return true
	})
	return all, err
}

// ListAndProbe is List, and also asks for the objects behind the last one of each stream: a store's
// listing may lag.
func ListAndProbe(ctx context.Context, b objstore.Bucket) ([]Info, error) {
	listed, err := List(ctx, b)
	if err != nil {
		return nil, err
	}

	var streams [][]Info
	for i, at := range listed {
		if i == 0 || listed[i-1].Stream != at.Stream {
			streams = append(streams, nil)
		}
		streams[len(streams)-1] = append(streams[len(streams)-1], at)
	}

	var probes errgroup.Group
	probes.SetLimit(parallelProbes)
	for i, objects := range streams {
		last := objects[len(objects)-1]
		probes.Go(func() (err error) {
			streams[i], err = probe(ctx, b, objects, Key{Stream: last.Stream, Sequence: last.Sequence + 1})
			return err
		})
	}
	if err := probes.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(streams...), nil
}

// ListFrom is ListAndProbe for the objects of one stream, from the sequence of first on.
func ListFrom(ctx context.Context, b objstore.Bucket, first Key) ([]Info, error) {
	var after string
	if first.Sequence > 0 {
		after = Key{Stream: first.Stream, Sequence: first.Sequence - 1, Revision: math.MaxUint64}.String()
	}
	listed, err := list(ctx, b, first.prefix(), after)
	if err != nil {
		return nil, err
	}

	next := first
	if len(listed) > 0 {
		next.Sequence = listed[len(listed)-1].Sequence + 1
	}
	return probe(ctx, b, listed, next)
}

// probe appends the objects from next on to listed, up to the first one that does not exist.
func probe(ctx context.Context, b objstore.Bucket, listed []Info, next Key) ([]Info, error) {
	for ; ; next.Sequence++ {
		o, err := b.Stat(ctx, next.String())
		if errors.Is(err, objstore.ErrNotFound) {
			return listed, nil
		}
		if err != nil {
			return nil, err
		}
		listed = append(listed, Info{next, o.Size, o.Modified})
	}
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
