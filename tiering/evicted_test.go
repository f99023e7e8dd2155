package tiering_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/tiering"
)

// ownerReaders is how many loops ask in each pass whose the bucket is: two upload, and one sweeps.
const ownerReaders = 3

// stepped is a store that can keep the loops of the tier waiting when they ask for its owner.
type stepped struct {
	tiering.Bucket
	round atomic.Pointer[ownerRound] // nil: nobody waits
}

type ownerRound struct {
	asked atomic.Int32
	goOn  chan struct{}
}

func (b *stepped) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if r := b.round.Load(); r != nil && key == tiering.OwnerKey {
		r.asked.Add(1)
		select {
		case <-r.goOn:
		case <-ctx.Done():
		}
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

// awaitQuestions waits until each of these loops has asked n more times. A loop that asks has done
// all that its last answer allowed, but for the uploads that it has begun.
func (b *stepped) awaitQuestions(t *testing.T, n int) {
	t.Helper()
	for range n {
		r := &ownerRound{goOn: make(chan struct{})}
		b.round.Store(r)
		eventually(t, func() bool { return r.asked.Load() >= ownerReaders })
		close(r.goOn)
	}
}

// awaitIdleUploads waits until the work has ended that upload passes have begun so far on the
// partition. That work may go by settings of before, and may hold up compaction.
func (s *stack) awaitIdleUploads() {
	s.t.Helper()
	eventually(s.t, func() bool { return !s.tier.Uploading(s.partition.Key()) })
}

// TestARestoredClusterKeepsItsBucket: a cluster is restored from its bucket while brokers still run
// with the old database. From then on these upload nothing, and delete nothing that the restored
// cluster has found there.
func TestARestoredClusterKeepsItsBucket(t *testing.T) {
	owner := tiering.Owner{Cluster: uuid.New()}
	store := &stepped{}
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Owner = owner
		store.Bucket = c.Bucket
		c.Bucket = store
	})
	s.background(s.tier.Run)
	s.produce(100)
	eventually(t, func() bool { return len(s.live()) == 1 })

	restored := tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()}
	if err := tiering.TakeOver(t.Context(), s.bucket, restored); err != nil {
		t.Fatal(err)
	}
	found := s.objects()

	// A pass that has asked before the restore still uploads what it finds.
	store.awaitQuestions(t, 1)
	s.awaitIdleUploads()

	// Another segment waits for its upload, and then retention dooms the first one.
	s.produce(100)
	store.awaitQuestions(t, 2)
	s.awaitIdleUploads()
	s.set("retention.ms", "1")
	eventually(t, func() bool { return len(s.live()) == 0 })
	store.awaitQuestions(t, 5)
	if left := s.objects(); !slices.Equal(left, found) {
		t.Errorf("the bucket has\n%q, and had\n%q", left, found)
	}

	// The restore was a mistake, and is taken back.
	if err := tiering.TakeOver(t.Context(), s.bucket, owner); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return len(s.objects()) == 1 }) // the owner object
}

// overtakenStore is a store in which something happens during the upload of each segment.
type overtakenStore struct {
	tiering.Bucket
	meanwhile func()
}

func (b *overtakenStore) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if strings.HasSuffix(key, ".log") {
		b.meanwhile()
	}
	return b.Bucket.Put(ctx, key, body, o)
}

// TestABacklogEndsWithARestore: three segments wait for their upload. During the first one a
// restored cluster takes the bucket, and the broker learns of it. The other two stay on the disk.
func TestABacklogEndsWithARestore(t *testing.T) {
	owner := tiering.Owner{Cluster: uuid.New()}
	store := &overtakenStore{}
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Owner = owner
		c.TaskInterval = time.Hour // only the first pass runs
		store.Bucket = c.Bucket
		c.Bucket = store
	})
	for range 3 {
		s.produce(100)
	}
	store.meanwhile = func() {
		err := tiering.TakeOver(t.Context(), s.bucket, tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()})
		if err != nil || s.tier.ConfirmOwnership(t.Context()) {
			t.Errorf("the broker keeps the bucket: %v", err)
		}
	}

	s.background(s.tier.Run)
	eventually(t, func() bool { return len(s.live()) > 0 })
	s.awaitIdleUploads()
	if live := s.live(); len(live) != 1 {
		t.Errorf("%d segments were uploaded", len(live))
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
	owner := tiering.Owner{Cluster: uuid.New()}
	store := &belated{}
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Owner = owner
		store.Bucket = c.Bucket
		c.Bucket = store
	})
	if err := tiering.TakeOver(t.Context(), s.bucket, owner); err != nil {
		t.Fatal(err)
	}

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
