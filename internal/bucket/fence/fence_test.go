package fence_test

import (
	"context"
	"hash/crc32"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/tiering/file"
)

// A hookedStore lets a test stand between a chain and its PUTs.
type hookedStore struct {
	objstore.Bucket
	beforePut func(*objstore.PutOptions) error
	gets      int
}

func (s *hookedStore) Put(ctx context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	if err := s.beforePut(&o); err != nil {
		return err
	}
	return s.Bucket.Put(ctx, key, body, o)
}

func (s *hookedStore) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	s.gets++
	return s.Bucket.Get(ctx, key, offset, length)
}

func newStore(t *testing.T) objstore.Bucket {
	b, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func keysOf(t *testing.T, b objstore.Bucket) (keys []string) {
	err := b.List(t.Context(), fence.Prefix, "", func(o objstore.ObjectInfo) bool {
		keys = append(keys, o.Key)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func raise(t *testing.T, b objstore.Bucket, version int64) {
	t.Helper()
	if err := fence.NewChain(b, uuid.Nil).Raise(t.Context(), version); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, c *fence.Chain, version int64) {
	t.Helper()
	if err := c.Read(t.Context()); err != nil || c.Version() != version {
		t.Fatalf("version %d, %v; want %d", c.Version(), err, version)
	}
}

func TestALeaderFindsEveryNewFence(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	counted := &hookedStore{Bucket: store}
	leader := fence.NewChain(counted, uuid.Nil)
	expect(t, leader, 0)
	for _, version := range []int64{5, 9, 7} {
		raise(t, store, version)
	}
	expect(t, leader, 9)
	expect(t, fence.NewChain(store, uuid.Nil), 9)
	expect(t, fence.NewChain(store, uuid.New()), 0)

	counted.gets = 0
	expect(t, leader, 9)
	if keys := keysOf(t, store); counted.gets != 1 || len(keys) != 2 {
		t.Errorf("%d requests for no news, and the fences %v", counted.gets, keys)
	}
}

func TestALateWriterUndoesNoFence(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	leader := fence.NewChain(store, uuid.Nil)
	expect(t, leader, 0)
	raise(t, &hookedStore{Bucket: store, beforePut: func(*objstore.PutOptions) error {
		raise(t, store, 9)
		return nil
	}}, 5)
	expect(t, leader, 9)
}

func TestADamagedFenceStopsNeitherWritesNorTheNextFence(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	raise(t, store, 5)
	err := store.Put(t.Context(), keysOf(t, store)[0], strings.NewReader("rot"),
		objstore.PutOptions{Size: 3, CRC32C: crc32.Checksum([]byte("rot"), objstore.Castagnoli)})
	if err != nil {
		t.Fatal(err)
	}

	leader := fence.NewChain(store, uuid.Nil)
	expect(t, leader, 0)
	raise(t, store, 6)
	expect(t, leader, 6)
}

func TestOnlyAStoreThatRefusesOverwritesCanFence(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]func(*objstore.PutOptions) error{
		"obeys": func(*objstore.PutOptions) error { return nil },
		"ignores": func(o *objstore.PutOptions) error {
			o.IfNoneMatch = false
			return nil
		},
		"refuses": func(o *objstore.PutOptions) error {
			if o.IfNoneMatch {
				return objstore.ErrUnsupported
			}
			return nil
		},
	} {
		store := &hookedStore{Bucket: newStore(t), beforePut: hook}
		chain := fence.NewChain(store, uuid.Nil)
		for range 2 {
			if ok, err := chain.CanFence(t.Context()); err != nil || ok != (name == "obeys") {
				t.Errorf("a store that %s if-none-match: %t, %v", name, ok, err)
			}
		}

		raise(t, store, 5) // an unclean election still tries
		expect(t, chain, 5)
	}
}

type movableStore struct {
	*hookedStore
	moves int
}

func (s *movableStore) Connection() any { return s.moves }

func TestCanFenceIsCachedUntilTheBucketMoves(t *testing.T) {
	t.Parallel()
	var failure error
	store := &movableStore{hookedStore: &hookedStore{Bucket: newStore(t),
		beforePut: func(*objstore.PutOptions) error { return failure }}}
	chain := fence.NewChain(store, uuid.Nil)
	for i, step := range []struct {
		failure error
		moves   int
		want    bool
	}{
		{objstore.ErrUnavailable, 0, false},
		{nil, 0, true},
		{objstore.ErrUnavailable, 0, true},
		{objstore.ErrUnsupported, 1, false},
	} {
		failure, store.moves = step.failure, step.moves
		if ok, _ := chain.CanFence(t.Context()); ok != step.want || chain.IsKnownToFence() != step.want {
			t.Errorf("step %d: %t, cached: %t", i, ok, chain.IsKnownToFence())
		}
	}
}
