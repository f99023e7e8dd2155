package objstore

import (
	"context"
	"errors"
	"io"
)

// unanswered is the error of a read that says nothing about the object: the store could not be
// reached, or did not let this process read. errors.Is takes it for ErrUnavailable, and its text is
// that of the cause.
type unanswered struct{ error }

func (u unanswered) Is(target error) bool { return target == ErrUnavailable }

func (u unanswered) Unwrap() error { return u.error }

// Classifying is a Bucket for those who judge objects by what they read. It marks each error that says
// nothing about the object as unanswered. Otherwise a connection that breaks would look like an
// object that is too short.
type Classifying struct{ Bucket }

// Get implements Bucket.
func (j Classifying) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := j.Bucket.Get(ctx, key, offset, length)
	if err == nil {
		return classifiedBody{body}, nil
	}

	if errors.Is(err, ErrNotFound) || IsArchived(err) {
		return nil, err
	}

	// Stores refuse to read from the end of an object on. Then the object is too short.
	if info, noInfo := j.Stat(ctx, key); noInfo == nil && info.Size <= offset {
		return nil, err
	}
	return nil, unanswered{err}
}

// Stat implements Bucket.
func (j Classifying) Stat(ctx context.Context, key string) (ObjectInfo, error) {
	info, err := j.Bucket.Stat(ctx, key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		err = unanswered{err}
	}
	return info, err
}

type classifiedBody struct{ io.ReadCloser }

func (b classifiedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = unanswered{err}
	}
	return n, err
}

// IsArchived reports whether err says that a lifecycle rule has archived an object. Nobody can read it as it is.
func IsArchived(err error) bool {
	refusal, refused := errors.AsType[*Refusal](err)
	return refused && refusal.Code == "InvalidObjectState"
}
