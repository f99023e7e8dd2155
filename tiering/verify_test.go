package tiering_test

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"varve/tiering"
	"varve/tiering/buckettest"
)

// A badLine does not bring objects of one kind: err comes at once, or after the first bytes.
type badLine struct {
	tiering.Bucket
	only  string // what their keys end in
	err   error
	later bool
}

func (l badLine) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if !strings.HasSuffix(key, l.only) {
		return l.Bucket.Get(ctx, key, offset, length)
	}
	if !l.later {
		return nil, &tiering.ObjectError{Op: "get", Key: key, Err: l.err}
	}
	body, err := l.Bucket.Get(ctx, key, offset, length)
	return brokenBody{body, io.MultiReader(io.LimitReader(body, 100), failing{l.err})}, err
}

type brokenBody struct {
	io.Closer
	io.Reader
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// TestOnlyDamageIsDamage: a segment is sound, and a store that cannot be read does not make it look
// damaged. Then it is damaged.
func TestOnlyDamageIsDamage(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 0)
	r.append(t, 10, 1, 1000)
	r.seal(t)
	r.upload(t)
	row := &r.rows.all()[0]
	verify := func(b tiering.Bucket) error {
		return tiering.Verify(t.Context(), b, row, func(r io.Reader) io.Reader { return r })
	}
	must(t, verify(r.bucket))

	for name, line := range map[string]badLine{
		"nobody is there":         {err: syscall.ECONNREFUSED},
		"the connection breaks":   {err: io.ErrUnexpectedEOF, later: true}, // as package http says it
		"the right to read lacks": {err: &tiering.Refusal{Status: 403, Code: "AccessDenied"}},
	} {
		line.Bucket = r.bucket
		line.only = ".log"
		if err := verify(line); !errors.Is(err, tiering.ErrUnavailable) || !errors.Is(err, line.err) {
			t.Errorf("%s: %v", name, err)
		}

		// A restore would leave out a segment that it takes for damaged.
		line.only = ".idx"
		if _, err := tiering.Describe(t.Context(), line, *row); !errors.Is(err, tiering.ErrUnavailable) {
			t.Errorf("%s: the segment is described as %v", name, err)
		}
	}

	archived := badLine{r.bucket, ".log", &tiering.Refusal{Status: 403, Code: "InvalidObjectState"}, false}
	if err := verify(archived); err == nil || errors.Is(err, tiering.ErrUnavailable) {
		t.Errorf("an archived object: %v", err)
	}

	object := r.object(t, tiering.LogKey(row))
	buckettest.Rot(t, object)
	if err := verify(r.bucket); err == nil || errors.Is(err, tiering.ErrUnavailable) {
		t.Errorf("a bit has changed: %v", err)
	}
	must(t, os.Truncate(object, 100))
	if err := verify(r.bucket); err == nil || errors.Is(err, tiering.ErrUnavailable) {
		t.Errorf("the end is missing: %v", err)
	}
	must(t, os.Truncate(r.object(t, tiering.IdxKey(row)), 0))
	if err := verify(r.bucket); err == nil || errors.Is(err, tiering.ErrUnavailable) {
		t.Errorf("the index is empty: %v", err)
	}
}
