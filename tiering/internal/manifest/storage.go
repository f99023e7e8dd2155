package manifest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"varve/internal/base/memory"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/storageclass"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// Storage says how the .log objects of a partition are stored. With the zero value they are not
// compressed, and are in STANDARD.
type Storage struct {
	// Scratch is where compressed objects wait for their upload. nil: nothing is compressed.
	Scratch segment.Scratch
	// SpareMemory takes their first bytes instead while it has room. It may be nil.
	SpareMemory *memory.Pool
	// Class returns the storage class for a row with its final sizes. It may be nil.
	Class func(row *metadata.RemoteSegment) string
	// AwaitsMerge reports whether b keeps the default class, for a merge to read it. It may be nil.
	AwaitsMerge func(b *segment.Built) bool
	// Policy returns that of b. It may be nil.
	Policy func(b *segment.Built) UploadPolicy
	// Compressed is told the size of each segment that has been compressed. It may be nil.
	Compressed func(level segment.Level, bytes int64)
	// Degraded is told why a segment is stored without TaskCompress or TaskClass. Both only save
	// money, so neither may hold up an upload. It must be set if one of the others is.
	Degraded func(task string, cause error)

	KeyFilter    bool         // the .idx objects get key filters
	FilterMemory *memory.Pool // for building them; may be nil
}

// An UploadPolicy says whether and how a segment is compressed now, and who learns how fast its upload goes. The zero
// value compresses at the default level, and measures nothing.
type UploadPolicy struct {
	DeferCompression     bool
	Level                segment.Level
	Compressing, Sending *Meter
}

// What a segment may have to do without.
const (
	TaskCompress = "compress"
	TaskClass    = "storage_class"
)

// prepare decides the form and the class of b, and returns the body of its .log object, which is valid
// until release. It is nil if b.Log is.
func (s Storage) prepare(ctx context.Context, b *segment.Built, policy UploadPolicy) (body io.ReaderAt,
	release func()) {
	body, release = b.Log, func() {}
	if body == nil {
		return nil, release
	}

	segment.ClearStorage(&b.Bundle) // of an earlier attempt
	if s.Scratch != nil {
		var err error
		body, release, err = s.compress(ctx, b, policy)
		if err != nil && ctx.Err() == nil {
			s.Degraded(TaskCompress, err)
		}
	}
	if s.Class != nil && (s.AwaitsMerge == nil || !s.AwaitsMerge(b)) {
		b.Segment.StorageClass = s.Class(&b.Segment)
	}
	return body, release
}

// compress is the part of prepare that chooses the form. With an error the body is b.Log.
func (s Storage) compress(ctx context.Context, b *segment.Built, policy UploadPolicy) (body io.ReaderAt,
	release func(), err error) {
	if policy.DeferCompression {
		object, err := b.DeferCompression(ctx)
		if err != nil {
			return b.Log, func() {}, err
		}
		if object != nil {
			return object, func() {}, nil
		}
	}

	policy.Compressing.Begin(time.Now())
	object, err := b.Compress(ctx, policy.Level, s.Scratch, s.SpareMemory)
	policy.Compressing.End(time.Now(), b.Segment.LogBytes)
	if object == nil {
		return b.Log, func() {}, err
	}

	if s.Compressed != nil {
		s.Compressed(policy.Level, b.Segment.LogBytes)
	}
	return object, object.Close, nil
}

// putLog stores the .log object of row. If the store refuses or ignores its class, row gets the class
// that the object has instead.
func (s Storage) putLog(ctx context.Context, bucket objstore.Bucket, row *metadata.RemoteSegment, body io.ReaderAt,
	o objstore.PutOptions) error {
	key, class := segment.LogKey(row), row.StorageClass
	o.StorageClass = class
	err := bucket.Put(ctx, key, body, o)
	if class == "" || err != nil && !objstore.IsFinal(err) {
		return err
	}

	// Stores and policies refuse a class with all kinds of codes. Only a success without it shows the cause.
	if refusal := err; refusal != nil {
		o.StorageClass, row.StorageClass = "", ""
		if err = bucket.Put(ctx, key, body, o); err == nil {
			s.Degraded(TaskClass, fmt.Errorf("storage class %s is refused: %w", class, refusal))
		}
		return err
	}

	info, err := bucket.Stat(ctx, key)
	if err != nil || cmp.Or(info.StorageClass, storageclass.Standard) == class {
		return err
	}
	row.StorageClass = info.StorageClass

	// While the bucket moves, the store may have been given its own name for the class.
	wanted, _ := storageclass.Find(class)
	if got, _ := storageclass.Find(info.StorageClass); got.Tier == storageclass.Hot || got.Tier != wanted.Tier {
		s.Degraded(TaskClass, fmt.Errorf("the store ignores storage class %s", class))
	}
	return nil
}

// noteClass gives a row without a class the one that the store reports, so that nobody has to guess the bucket's
// default. It leaves out names that no table has: stores have their own for the default, which would count as cold.
func noteClass(row *metadata.RemoteSegment, info objstore.ObjectInfo) {
	if _, known := storageclass.Find(info.StorageClass); known && row.StorageClass == "" {
		row.StorageClass = info.StorageClass
	}
}
