package tiering

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/logcopy"
	"varve/tiering/internal/manifest"
)

// crash has the broker go on with the files that its log has now, and without a checkpoint.
func (b *broker) crash() {
	b.note(b, "crashes")
	b.dirty() // the files of sealed segments are complete then
	path := b.t.TempDir()
	name := b.log.Name()
	b.must(os.CopyFS(filepath.Join(path, name), os.DirFS(filepath.Join(b.log.DirPath(), name))))

	dir, err := commitlog.OpenDir(path, commitlog.DirOptions{NodeID: int32(b.id), Durability: commitlog.Async,
		TailBytes: -1})
	b.must(err)
	b.t.Cleanup(func() { _ = dir.Close() })
	b.dir = dir
	b.log, err = dir.OpenLog(name, b.key.TopicID, commitlog.DefaultConfig(), nil)
	b.must(err)
}

// TestACrashForgetsNoInheritedCompaction: a follower copies a log that has lost a tombstone, and
// crashes before its next checkpoint. Then the topic is set back to delete.
func TestACrashForgetsNoInheritedCompaction(t *testing.T) {
	t.Parallel()
	w, a, b, c := story(t)
	w.segment("old", "key")
	w.segment("", "key")
	a.expire()
	c.loseDisk()
	c.fetch(2)
	c.roll()
	c.fetch(a.log.End())
	c.roll()
	c.crash()

	w.setPolicy(false)
	w.elect(b)
	b.roll()
	w.upload(unlimited)
	c.trim(c.log.Size() - c.log.Segments()[0].Bytes)
	w.elect(c)
	w.check()
}

// TestALogDoesNotBeginWithinATransactionThatItLacks: a lagging follower has copied a log that had
// lost an aborted record, but not yet the marker. The bucket gets the record from another replica.
func TestALogDoesNotBeginWithinATransactionThatItLacks(t *testing.T) {
	t.Parallel()
	w, a, b, c := story(t)
	w.put(1, "aborted", "key")
	w.put(0, strings.Repeat("x", 200), "other")
	a.roll()
	w.endTxn(1, false)
	w.put(1, "next", "another") // else an empty batch stays, with the producer's sequence
	w.endTxn(1, true)
	b.fetch(2)
	b.roll()
	b.fetch(a.log.End())
	a.compact()
	c.fetch(2)
	c.roll()

	w.setPolicy(false)
	w.elect(b)
	b.roll()
	w.upload(unlimited)
	c.trim(0)
	w.elect(c)
	w.check()

	c.roll()
	c.trim(0)
	if start := c.log.LocalStart(); start != c.log.End() {
		t.Errorf("the log begins at %d", start)
	}
	w.check()
}

// TestAGapInACopyIsFilled: a restore has found that the bucket lacks the segment with a tombstone.
// The leader still has its disk.
func TestAGapInACopyIsFilled(t *testing.T) {
	t.Parallel()
	w, _, _, _ := story(t)
	w.segment("old", "key")
	w.segment("", "key")
	w.segment("value", "other")
	w.upload(unlimited)

	w.cloud.setState(metadata.SegmentDoomed, w.cloud.live()[1].ID)
	w.elect(w.leader)
	w.upload(unlimited)
	w.check()
}

// stalled is a bucket whose uploads never end. It calls meanwhile when one has begun.
type stalled struct {
	Bucket
	meanwhile func()
}

func (s stalled) Put(ctx context.Context, _ string, _ io.ReaderAt, _ PutOptions) error {
	s.meanwhile()
	<-ctx.Done()
	return ctx.Err()
}

// TestASlowBucketDoesNotFillTheDisk: the log grows on a nearly full disk while a new copy is on its
// way. Compaction goes on, and the copy is made later.
func TestASlowBucketDoesNotFillTheDisk(t *testing.T) {
	t.Parallel()
	w, a, _, _ := story(t)
	w.segment("old", "key")
	w.segment("new", "key")
	a.compact()

	a.full = true
	a.tier.state.Config.TaskInterval = time.Millisecond
	s, sound := a.tier.state, a.tier.state.Publisher
	s.Publisher = manifest.NewLeaderPublisher(manifest.LeaderConfig{Bucket: stalled{w.cloud,
		func() { w.segment("newer", "key") }},
		Ownership: s.Ownership, Manifest: w.cloud, Store: w.cloud, Catalog: s.Catalog, Now: s.Now, Logger: s.Log})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := a.tier.uploader.UploadSealed(ctx, a); !errors.Is(err, logcopy.ErrDiskFills) {
		t.Fatalf("the upload has ended with %v", err)
	}
	if d := a.dirty(); !d.Due {
		t.Errorf("%+v is not due", d)
	}

	s.Publisher = sound
	w.settle()
}
