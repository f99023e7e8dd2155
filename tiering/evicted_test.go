package tiering_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/google/uuid"

	"varve/internal/test/testfault"
	"varve/tiering"
)

// TestARestoredClusterKeepsItsBucket: a cluster is restored from its bucket while brokers still run
// with the old database. From then on these upload nothing, and delete nothing that the restored
// cluster has found there.
func TestARestoredClusterKeepsItsBucket(t *testing.T) {
	t.Parallel()
	owner := tiering.Owner{Cluster: uuid.New()}
	s := startStack(t, keepLocal, func(c *tiering.Config) { c.Owner = owner })
	s.produce(100)
	s.awaitLive(1)

	restored := tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()}
	must(t, tiering.TakeOver(t.Context(), s.bucket, restored))
	found := s.objects()

	// Another segment waits for its upload, and then retention dooms the first one.
	s.produce(100)
	s.passes(2)
	s.set("retention.ms", "1")
	s.awaitLive(0)
	s.passes(2)
	if left := s.objects(); !slices.Equal(left, found) {
		t.Errorf("the bucket has\n%q, and had\n%q", left, found)
	}

	// The restore was a mistake, and is taken back.
	must(t, tiering.TakeOver(t.Context(), s.bucket, owner))
	s.runUntil(func() bool { return len(s.objects()) == 1 }) // the owner object
}

// overtakenStore is a store in which something happens when it has both objects of a segment, and
// is asked whether it has the second one. It answers with the error of that.
type overtakenStore struct {
	tiering.Bucket
	meanwhile func() error
}

func (b *overtakenStore) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	if strings.HasSuffix(key, ".idx") {
		if err := b.meanwhile(); err != nil {
			return tiering.ObjectInfo{}, err
		}
	}
	return b.Bucket.Stat(ctx, key)
}

// TestABacklogEndsWithARestore: three segments wait for their upload. During the second one a
// restored cluster takes the bucket, and no poll tells the broker. That segment does not become
// live, so its local copy stays. Its objects stay, too, even if the upload fails: the restore may
// have adopted them. The third segment is not uploaded.
func TestABacklogEndsWithARestore(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]error{"the upload succeeds": nil, "the upload fails": errFrail} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			owner := tiering.Owner{Cluster: uuid.New()}
			store := &overtakenStore{}
			s := startStack(t, keepLocal, func(c *tiering.Config) {
				c.Owner = owner
				store.Bucket = c.Bucket
				c.Bucket = store
			})
			for range 3 {
				s.produce(100)
			}

			var uploads atomic.Int32
			store.meanwhile = func() error {
				if uploads.Add(1) != 2 {
					return nil
				}
				restored := tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()}
				if err := tiering.TakeOver(t.Context(), s.bucket, restored); err != nil {
					t.Error(err)
				}
				return answer
			}

			s.run("upload")
			if live, objects := s.live(), s.objects(); len(live) != 1 || len(objects) != 5 { // one is the owner
				t.Errorf("%d segments are live, and the bucket has %q", len(live), objects)
			}
		})
	}
}

// ownerless is a store that can refuse to tell its owner, and answers all other requests.
type ownerless struct {
	tiering.Bucket
	refuses atomic.Bool
}

func (b *ownerless) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if key == tiering.OwnerKey && b.refuses.Load() {
		return nil, tiering.ErrUnavailable
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

// TestUploadsWaitForTheOwner: the store takes objects, but does not say whose it is. The broker
// stores nothing however often it tries. Then the store says that it has no owner object, which
// keeps nobody out, and the segment is uploaded.
func TestUploadsWaitForTheOwner(t *testing.T) {
	t.Parallel()
	store := &ownerless{}
	store.refuses.Store(true)
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Owner = tiering.Owner{Cluster: uuid.New()}
		store.Bucket = c.Bucket
		c.Bucket = store
	})
	s.produce(100)
	s.runUntil(func() bool { return s.errors("copy") >= 3 || len(s.live()) > 0 })
	if objects := s.objects(); len(objects) != 0 {
		t.Fatalf("the bucket has %q", objects)
	}

	store.refuses.Store(false)
	s.awaitLive(1)
}

// slowOwner is a store whose answers about the owner are under way until the test lets them arrive.
type slowOwner struct {
	tiering.Bucket
	asked  atomic.Int32
	arrive chan struct{}
}

func (b *slowOwner) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := b.Bucket.Get(ctx, key, offset, length)
	b.asked.Add(1)
	<-b.arrive
	return body, err
}

// TestUploadsShareAProof: three uploads end while the answer for an earlier one is under way. One
// more request serves all three. They do not take the earlier answer, which misses a restore.
func TestUploadsShareAProof(t *testing.T) {
	t.Parallel()
	for _, restored := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			owner := tiering.Owner{Cluster: uuid.New()}
			store := &slowOwner{Bucket: &testfault.Memory{}, arrive: make(chan struct{})}
			m := tiering.New(tiering.Config{Owner: owner, Bucket: store})
			var proven atomic.Int32
			prove := func() {
				if m.ProveForUpload(t.Context()) == nil {
					proven.Add(1)
				}
			}

			go prove()
			synctest.Wait()
			if restored {
				owner.Restore = uuid.New()
			}
			if err := tiering.TakeOver(t.Context(), store, owner); err != nil {
				t.Error(err)
			}
			for range 3 {
				go prove()
			}
			synctest.Wait()
			close(store.arrive)
			synctest.Wait()

			if restored && proven.Load() != 1 || !restored && (proven.Load() != 4 || store.asked.Load() != 2) {
				t.Errorf("restored: %v; %d uploads go on after %d requests", restored, proven.Load(),
					store.asked.Load())
			}
		})
	}
}

// belated is a store whose next answer about the owner arrives when something else has happened.
type belated struct {
	tiering.Bucket
	meanwhile func() // nil: the answer arrives at once
}

func (b *belated) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := b.Bucket.Get(ctx, key, offset, length)
	if meanwhile := b.meanwhile; meanwhile != nil && key == tiering.OwnerKey {
		b.meanwhile = nil
		meanwhile()
	}
	return body, err
}

// TestAnOldAnswerGivesNoBucketBack: one loop has asked whose the bucket is before a restore, and
// gets its answer when another loop has learned of that restore. The broker stays fenced.
func TestAnOldAnswerGivesNoBucketBack(t *testing.T) {
	t.Parallel()
	owner := tiering.Owner{Cluster: uuid.New()}
	store := &belated{}
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Owner = owner
		store.Bucket = c.Bucket
		c.Bucket = store
	})
	must(t, tiering.TakeOver(t.Context(), s.bucket, owner))

	store.meanwhile = func() {
		err := tiering.TakeOver(t.Context(), s.bucket, tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()})
		if err != nil || s.tier.ConfirmOwnership(t.Context()) {
			t.Errorf("the broker keeps the bucket: %v", err)
		}
	}
	if s.tier.ConfirmOwnership(t.Context()) {
		t.Error("the broker believes the older answer")
	}
}
