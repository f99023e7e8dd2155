package drivertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/storageclass"
	"varve/tiering/file"
)

func newDual(t *testing.T) bucket.Dual {
	open := func() *bucket.Handle {
		b, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		return bucket.Of(b)
	}
	old := open()
	return bucket.Dual{Bucket: old, Old: old, New: open(),
		AwaitCopies: func(context.Context, []string) error { return errors.New("no Postgres") }}
}

func putEmpty(t *testing.T, b objstore.Bucket, key string) {
	if err := b.Put(t.Context(), key, strings.NewReader(""), objstore.PutOptions{}); err != nil {
		t.Fatal(err)
	}
}

// A hookedPut calls its function in place of each Put.
type hookedPut struct {
	objstore.Bucket
	hook func()
}

func (b hookedPut) Put(context.Context, string, io.ReaderAt, objstore.PutOptions) error {
	b.hook()
	return nil
}

func TestAPutThatOverlapsASwitchReachesTheTarget(t *testing.T) {
	t.Parallel()
	d := newDual(t)
	var h *bucket.Handle
	h = bucket.Of(hookedPut{d.Old, func() { h.Switch(d) }})
	putEmpty(t, h, "a")
	if _, err := d.New.Stat(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

func TestAnErasureFindsWhatOnlyTheTargetHas(t *testing.T) {
	t.Parallel()
	d := newDual(t)
	putEmpty(t, d, "kept")
	putEmpty(t, d, "left")
	if d.Delete(t.Context(), []string{"left"}) == nil {
		t.Fatal("half a deletion has succeeded")
	}

	found, err := d.ListVersions(t.Context(), "")
	if err != nil || len(found) != 1 || found[0].Key != "left" || found[0].Current {
		t.Fatalf("versions: %+v, %v", found, err)
	}
	err = d.DeleteVersion(t.Context(), "left", found[0].ID)
	if _, gone := d.New.Stat(t.Context(), "left"); !errors.Is(gone, objstore.ErrNotFound) {
		t.Errorf("the object stays: %v, %v", err, gone)
	}
}

// The PUT of another broker has reached only one of the stores.
func TestAFenceCountsOnlyInBothStoresOfAMove(t *testing.T) {
	t.Parallel()
	for _, inOld := range []bool{true, false} {
		d := newDual(t)
		has, lacks := d.New, d.Old
		if inOld {
			has, lacks = lacks, has
		}
		leader := fence.NewChain(lacks, uuid.Nil)
		err := errors.Join(fence.NewChain(has, uuid.Nil).Raise(t.Context(), 7),
			fence.NewChain(d, uuid.Nil).Raise(t.Context(), 7), leader.Read(t.Context()))
		if err != nil || leader.Version() != 7 {
			t.Errorf("first in the old store: %t: version %d, %v", inOld, leader.Version(), err)
		}
	}
}

// The move has ended while a broker was paused before its PUT.
func TestAFenceFromAMoveReplacesNoLaterOne(t *testing.T) {
	t.Parallel()
	d := newDual(t)
	if err := fence.NewChain(d.New, uuid.Nil).Raise(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	key := fence.Prefix + uuid.Nil.String() + "/00000000000000000001"
	late := d.Put(t.Context(), key, strings.NewReader(""), objstore.PutOptions{IfNoneMatch: true})

	leader := fence.NewChain(d.New, uuid.Nil)
	err := errors.Join(fence.NewChain(d, uuid.Nil).Read(t.Context()), leader.Read(t.Context()))
	if !errors.Is(late, objstore.ErrExists) || err != nil || leader.Version() != 7 {
		t.Errorf("the late PUT: %v; version %d, %v", late, leader.Version(), err)
	}
}

// A classedStore notes the class of each Put, and refuses one class.
type classedStore struct {
	objstore.Bucket
	refused string
	code    string // of the refusal; empty: one that names the class
	sent    []string
}

func (b *classedStore) Put(_ context.Context, _ string, _ io.ReaderAt, o objstore.PutOptions) error {
	b.sent = append(b.sent, o.StorageClass)
	if o.StorageClass == b.refused {
		return &objstore.Refusal{Status: 400, Code: cmp.Or(b.code, "InvalidStorageClass")}
	}
	return nil
}

func TestEachStoreOfAMoveGetsItsOwnClass(t *testing.T) {
	t.Parallel()
	old, target := &classedStore{refused: "STANDARD_IA"}, &classedStore{refused: "none"}
	d := bucket.Dual{Old: bucket.Of(old), New: bucket.Of(target), OldClasses: storageclass.S3,
		NewClasses: storageclass.Google}
	for _, class := range []string{"GLACIER_IR", "COLDLINE", "NEARLINE", "NEARLINE"} {
		if err := d.Put(t.Context(), "k", strings.NewReader(""), objstore.PutOptions{StorageClass: class}); err != nil {
			t.Fatal(err)
		}
	}
	const want = `["GLACIER_IR" "GLACIER_IR" "STANDARD_IA" "" ""] ["COLDLINE" "COLDLINE" "NEARLINE" "NEARLINE"]`
	if got := fmt.Sprintf("%q %q", old.sent, target.sent); got != want {
		t.Errorf("the stores got %s", got)
	}
}

func TestAnotherRefusalDoesNotEndAClass(t *testing.T) {
	t.Parallel()
	store := &classedStore{refused: "COLDLINE", code: "ExpiredToken"}
	h := bucket.Of(store)
	for range 2 {
		options := objstore.PutOptions{StorageClass: "COLDLINE"}
		if err := h.PutInAnyClass(t.Context(), "k", strings.NewReader(""), options); err != nil {
			t.Fatal(err)
		}
		store.refused = "none"
	}
	if got := fmt.Sprintf("%q", store.sent); got != `["COLDLINE" "" "COLDLINE"]` {
		t.Errorf("the store got %s", got)
	}
}
