package tail

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"

	"varve/internal/bucket/objstore"
)

// Revise stores a revision of an object with the changes that edit makes; the caller then deletes the object. Damaged
// slices are left out, and an object with a damaged directory gets no revision: no recovery could use them.
func (w *Writer) Revise(ctx context.Context, at Info, edit func(*Object) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*putTimeout)
	defer cancel()
	w.mu.Lock()
	w.mu.revised[at.Stream] = true
	w.mu.Unlock()
	write, err := w.Begin(ctx, at.Size)
	if err != nil {
		return err
	}
	defer write.End()

	o, err := Read(ctx, w.bucket, at)
	if errors.Is(err, ErrDamaged) { // perhaps only on its way here
		o, err = Read(ctx, w.bucket, at)
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	if o != nil {
		o.Slices = slices.DeleteFunc(o.Slices, func(s Slice) bool { return int64(len(s.Batches)) != s.Bytes })
		if err := edit(o); err != nil {
			return err
		}
		data, err := o.Encode()
		if err != nil {
			return err
		}

		// By the checksum, brokers that make different revisions at once do not overwrite each other.
		key := at.Key
		key.Revision = (key.Revision>>32+1)<<32 | uint64(crc32.ChecksumIEEE(data))
		return write.Put(ctx, key, o, newBody(data))
	}
	return nil
}

// HasRevised reports whether w may have written a revision into a stream.
func (w *Writer) HasRevised(s Stream) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.revised[s]
}

// ReadSlices fetches the batches of some slices of an object by one request, and calls f for each.
// The slices are in the directory's order, and batches is valid until f returns.
func (w *Writer) ReadSlices(ctx context.Context, at Info, some []Slice, f func(s *Slice, batches []byte) error) error {
	if len(some) == 0 {
		return nil
	}
	last := &some[len(some)-1]
	from, size := some[0].Position, last.Position+last.Bytes-some[0].Position
	if from+size > at.Size {
		return &objstore.ObjectError{Op: "decode", Key: at.String(), Err: damaged("it is too short")}
	}
	if err := w.Memory.Acquire(ctx, size); err != nil {
		return err
	}
	defer w.Memory.Release(size)

	data, err := get(ctx, w.bucket, at, from, size)
	for i := 0; i < len(some) && err == nil; i++ {
		batches := data[some[i].Position-from:][:some[i].Bytes]
		if err = objectError("decode", at.Key, some[i].Check(batches)); err == nil {
			err = f(&some[i], batches)
		}
	}
	return err
}
