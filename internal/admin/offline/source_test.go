package offline_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/offline"
	"varve/internal/admin/restore"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/segmentpage"
	"varve/internal/test/testcli"
)

// A readOnlyStore fails the test at any write.
type readOnlyStore struct {
	objstore.Bucket
	t     *testing.T
	loads atomic.Int32 // of the metadata
}

func (s *readOnlyStore) Put(_ context.Context, key string, _ io.ReaderAt, _ objstore.PutOptions) error {
	s.t.Errorf("%s is written", key)
	return errors.New("access denied")
}

func (s *readOnlyStore) Delete(_ context.Context, keys []string) error {
	s.t.Errorf("%v are deleted", keys)
	return errors.New("access denied")
}

func (s *readOnlyStore) List(ctx context.Context, prefix, after string, f func(objstore.ObjectInfo) bool) error {
	if prefix == "backup/" {
		s.loads.Add(1)
	}
	return s.Bucket.List(ctx, prefix, after, f)
}

// open returns a Source of all topics.
func (c *cluster) open() (*offline.Source, *readOnlyStore) {
	c.t.Helper()
	b, err := buckets.OpenExisting(c.t.Context(), c.BucketURL())
	testcli.Check(c.t, err)
	store := &readOnlyStore{Bucket: b, t: c.t}
	source, err := offline.Open(c.t.Context(), offline.Config{Note: func(string) {},
		ViewOptions: restore.ViewOptions{Bucket: store, Topics: func(string) bool { return true }, Committed: true,
			ScratchDir: c.t.TempDir(), Log: slog.New(slog.DiscardHandler)}})
	testcli.Check(c.t, err)
	c.t.Cleanup(source.Close)
	return source, store
}

// consume returns the values of partition 0, up to the one that is last, or to an error.
func consume(t *testing.T, source *offline.Source, last string) (values []string, _ error) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(offline.Host), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(0)}}),
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			source.Serve(far)
			return near, nil
		}))
	testcli.Check(t, err)
	defer client.Close()

	for !slices.Contains(values, last) {
		fetched := client.PollFetches(t.Context())
		if fetched.Err() != nil {
			return values, errors.Join(fetched.Err(), source.Failures())
		}
		fetched.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values, nil
}

func TestAReadGoesOnWhenObjectsAreReplaced(t *testing.T) {
	t.Parallel()
	c := start(t)
	var want []string
	for i := range segmentpage.RecentRows + 4 { // the first ones are in a page
		want = append(want, fmt.Sprint(i))
		c.write(0, fmt.Sprint(i))
		if i == 2 {
			c.write(0, "secret")
		}
		c.upload()
	}
	c.backUp()
	c.write(0, "tail")
	c.ship(0, c.ends[0]-1)

	source, store := c.open()
	c.erase("secret")
	got, err := consume(t, source, "tail")
	if err != nil || !slices.Equal(got, append(want, "tail")) {
		t.Errorf("got %v, %v", got, err)
	}
	if n := store.loads.Load(); n != 2 {
		t.Errorf("the metadata was read %d times, want 2", n)
	}
}

func TestATailObjectThatIsLateIsNoGap(t *testing.T) {
	t.Parallel()
	c := start(t)
	tails := func() []string {
		paths, err := filepath.Glob(filepath.Join(c.BucketDir(), "tail", "*", "*", "*"))
		testcli.Check(t, err)
		return paths
	}
	c.write(0, "a")
	c.ship(0, 0)
	early := tails()
	c.write(0, "b")
	c.ship(0, 0)
	aside := map[string]string{}
	for _, path := range tails()[len(early):] {
		aside[path] = filepath.Join(t.TempDir(), "late")
	}
	c.write(0, "c")
	c.ship(0, 0)

	for path, other := range aside {
		testcli.Check(t, os.Rename(path, other))
	}
	source, _ := c.open()
	if err := source.Gaps(); err == nil || !strings.Contains(err.Error(), "lacks offsets 1 to 2") {
		t.Errorf("without a tail object: %v", err)
	}
	for path, other := range aside {
		testcli.Check(t, os.Rename(other, path))
	}
	if err := source.Gaps(); err != nil {
		t.Errorf("after it has arrived: %v", err)
	}
}

func TestRecordsThatAreRemovedDuringAReadAreNotSkipped(t *testing.T) {
	t.Parallel()
	c := start(t)
	for _, value := range []string{"a", "b"} {
		c.write(0, value)
		c.upload()
	}
	source, _ := c.open()

	c.ask("topic trim-prefix orders -p 0 --offset 1")
	c.backUp()
	testcli.Check(t, os.Remove(c.object(0, "log")))
	got, err := consume(t, source, "b")
	if err == nil || !strings.Contains(err.Error(), "orders-0: offsets 0 to 0 were not read") {
		t.Errorf("got %v, %v", got, err)
	}
}

// lateConn notes its Close without a lock, so the race detector reports one from another goroutine.
type lateConn struct {
	net.Conn
	closed bool
}

func (c *lateConn) Close() error {
	c.closed = true
	return c.Conn.Close()
}

// A client of franz-go may dial after its Close has returned.
func TestAClosedSourceRefusesConnections(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.write(0, "a")
	c.upload()
	c.backUp()

	var source *offline.Source

	// Cleanups run in reverse order, so this follows the one that closes the Source.
	t.Cleanup(func() {
		if source == nil {
			return // open has failed the test
		}
		near, far := net.Pipe()
		defer near.Close()

		late := &lateConn{Conn: far}
		source.Serve(late)
		if !late.closed {
			t.Error("a closed Source serves a connection")
		}
	})
	source, _ = c.open()
}
