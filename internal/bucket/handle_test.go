package bucket

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
)

// capable is a driver with all capabilities. Its objects are missing, unless it is full.
type capable struct {
	objstore.Bucket
	full bool
}

func (capable) KeepsVersions(context.Context) (bool, error)                       { return true, nil }
func (capable) HasHadVersioning(context.Context) (bool, error)                    { return true, nil }
func (capable) GetVersion(context.Context, string, string) (io.ReadCloser, error) { return nil, io.EOF }
func (capable) DeleteVersion(context.Context, string, string) error               { return nil }
func (capable) Copy(context.Context, string, string) error                        { return nil }

func (capable) ListVersions(context.Context, string) ([]objstore.ObjectVersion, error) {
	return []objstore.ObjectVersion{{Key: "a", ID: "1"}}, nil
}

func (c capable) Stat(context.Context, string) (info objstore.ObjectInfo, err error) {
	if !c.full {
		err = objstore.ErrNotFound
	}
	return info, err
}

func openCapable(context.Context) (objstore.Bucket, error) { return capable{}, nil }

func errOf[T any](_ T, err error) error { return err }

func TestUnreachableIsNeverUnsupported(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	var failure error
	for _, cfg := range []Config{
		{Open: func(context.Context) (objstore.Bucket, error) { return capable{}, failure }},
		{Open: openCapable, Verify: func(context.Context, *Handle) error { return failure }},
	} {
		h := Of(New(cfg).Metered(nil, func(string, cost.Requests) {}).OwnedBy(objstore.Owner{Cluster: uuid.New()}, nil))
		failure = errors.Join(&objstore.Refusal{Status: 403}, objstore.ErrUnsupported, objstore.ErrNotFound)
		for i, err := range []error{errOf(h.SupportsVersions(ctx)), errOf(h.KeepsVersions(ctx)),
			errOf(h.HasHadVersioning(ctx)), errOf(objstore.Versions(ctx, h, "")), errOf(h.GetVersion(ctx, "a", "1")),
			h.DeleteVersion(ctx, "a", "1"), h.Copy(ctx, "a", "b"), errOf(h.Stat(ctx, "a")), h.Ownership().Prove(ctx)} {
			if !errors.Is(err, objstore.ErrUnavailable) || objstore.IsFinal(err) ||
				errors.Is(err, objstore.ErrUnsupported) || errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("call %d: %v", i, err)
			}
		}

		failure = nil
		versions, listErr := objstore.Versions(ctx, h, "")
		failure = errors.New("connected twice")
		keeps, err := h.KeepsVersions(ctx)
		err = errors.Join(listErr, err, h.DeleteVersion(ctx, "a", "1"), h.Copy(ctx, "a", "b"))
		if err != nil || len(versions) != 1 || !keeps {
			t.Errorf("once connected: %v, %t, %v", versions, keeps, err)
		}
	}
}

func TestConcurrentRequestsVerifyOnce(t *testing.T) {
	t.Parallel()
	var opening, requests sync.WaitGroup
	var verified atomic.Int32
	h := New(Config{Verify: func(context.Context, *Handle) error { verified.Add(1); return nil },
		Open: func(context.Context) (objstore.Bucket, error) { opening.Done(); opening.Wait(); return capable{}, nil }})
	opening.Add(4)
	for range 4 {
		requests.Go(func() {
			if err := h.Copy(t.Context(), "a", "b"); err != nil {
				t.Error(err)
			}
		})
	}
	if requests.Wait(); verified.Load() != 1 {
		t.Errorf("verified %d times", verified.Load())
	}
}

func TestPlainDriver(t *testing.T) {
	t.Parallel()
	h := Of(struct{ objstore.Bucket }{})
	if versioned, err := h.SupportsVersions(t.Context()); versioned || err != nil {
		t.Error(versioned, err)
	}
	if versions, err := objstore.Versions(t.Context(), h, ""); versions != nil || err != nil {
		t.Error(versions, err)
	}
	if err := h.Copy(t.Context(), "a", "b"); !errors.Is(err, objstore.ErrUnsupported) {
		t.Error(err)
	}
}

func TestCloneOnlyReadsItsSource(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	h := New(Config{Open: openCapable, Source: Of(capable{full: true}),
		InSource: func(key string) bool { return key == "segment" }})
	if shared, own := errOf(h.Stat(ctx, "segment")), errOf(h.Stat(ctx, "backup")); shared != nil || own == nil {
		t.Error(shared, own)
	}
	source := h.Source()
	errs := []error{source.Put(ctx, "a", nil, objstore.PutOptions{}), source.Delete(ctx, []string{"a"}),
		source.DeleteVersion(ctx, "a", "1"), source.Copy(ctx, "a", "b")}
	if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, errReadOnly) }) {
		t.Error(errs)
	}
}
