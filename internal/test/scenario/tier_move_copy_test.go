package scenario

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/bucket/objstore"
	"varve/internal/test/testenv"
	"varve/tiering/buckettest"
)

// startTarget returns a store for a move, which calls beforePut with the key of each PUT, possibly concurrently.
func startTarget(t *testing.T, beforePut func(key string)) *buckettest.Store {
	return buckettest.Kind{Region: "us-east-1", Refuse: func(r *http.Request) *buckettest.Answer {
		if r.Method == http.MethodPut {
			beforePut(strings.TrimPrefix(r.URL.Path, "/varve/p/"))
		}
		return nil
	}}.Start(t)
}

// segmentKeys returns the keys of the segments' records and indexes in the cluster's first bucket.
func (c *storedTopic) segmentKeys() (keys []string) {
	c.t.Helper()
	check(c.t, fs.WalkDir(os.DirFS(c.BucketDir()), ".", func(key string, _ fs.DirEntry, err error) error {
		if isSegmentKey(key) {
			keys = append(keys, key)
		}
		return err
	}))
	return keys
}

// TestTheTargetKeepsWhatIsDeletedInTheOldStore: somebody empties the old store as soon as the target is complete, while
// the move still compares their listings.
func TestTheTargetKeepsWhatIsDeletedInTheOldStore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startStoredTopic(t)
	c.StopAll(t)
	segments := c.segmentKeys()

	// The first write of the owner object after a segment marks the target as complete.
	var hasSegments, isEmptied atomic.Bool
	target := startTarget(t, func(key string) {
		if isSegmentKey(key) {
			hasSegments.Store(true)
		}
		if key != objstore.OwnerKey || !hasSegments.Load() || isEmptied.Swap(true) {
			return
		}

		for _, segment := range segments {
			if err := os.Remove(filepath.Join(c.BucketDir(), segment)); err != nil {
				t.Error(err)
			}
		}
	})
	mustSay(t, "no longer needs the old store", "tier", "move", urlOf(target), "--config", c.ConfigFile(1))
	if !isEmptied.Load() {
		t.Fatal("the old store was not emptied")
	}

	for _, key := range segments {
		if !slices.Contains(target.Keys(), "p/"+key) {
			t.Fatalf("the target has lost %s", key)
		}
	}

	check(t, os.RemoveAll(c.LogDir(1)))
	c.StartAll(t)
	c.write(strconv.Itoa, 1) // a producer waits for the takeover
	c.wantAll()
}

func TestAMoveCopiesAsManyObjectsAtOnceAsAsked(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const concurrency = 10 // above the default
	c := startStoredTopic(t)
	c.write(large, 6)
	c.StopAll(t)
	if have := len(c.segmentKeys()); have < concurrency {
		t.Fatalf("the test needs %d objects, and has %d", concurrency, have)
	}

	// The target holds the uploads until so many have begun. Only a failing test meets the timeout.
	holding, release := context.WithTimeout(t.Context(), 30*time.Second)
	defer release()
	var held atomic.Int32
	target := startTarget(t, func(key string) {
		if !isSegmentKey(key) || holding.Err() != nil {
			return
		}
		if held.Add(1) == concurrency {
			release()
		}
		<-holding.Done()
	})

	mustSay(t, "no longer needs the old store", "tier", "move", urlOf(target), "--config", c.ConfigFile(1),
		"--concurrency", strconv.Itoa(concurrency))
	if most := held.Load(); most < concurrency {
		t.Errorf("%d uploads ran at once, want %d", most, concurrency)
	}
}
