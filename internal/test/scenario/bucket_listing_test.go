package scenario

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/bucket/buckets"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

var listedObject = regexp.MustCompile(`<Contents>.*?</Contents>`)

// listsBackwards serves s with each page of a listing reversed.
func listsBackwards(s *buckettest.Store) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			s.ServeHTTP(w, r)
			return
		}

		sorted := httptest.NewRecorder()
		s.ServeHTTP(sorted, r)
		objects := listedObject.FindAll(sorted.Body.Bytes(), -1)
		_, _ = w.Write(listedObject.ReplaceAllFunc(sorted.Body.Bytes(), func([]byte) []byte {
			last := objects[len(objects)-1]
			objects = objects[:len(objects)-1]
			return last
		}))
	})
}

func TestAStoreWithUnreliableListingsIsRefused(t *testing.T) {
	t.Parallel()
	ignoresStart := func(r *http.Request) *buckettest.Answer {
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "start-after", "ignored", 1)
		return nil
	}
	for name, refuse := range map[string]func(*http.Request) *buckettest.Answer{"unsorted": nil,
		"ignores the start": ignoresStart, "refuses the start": buckettest.Forbids("start-after")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := buckettest.Kind{Conditions: true, Refuse: refuse}.NewStore()
			var handler http.Handler = store
			if refuse == nil {
				handler = listsBackwards(store)
			}
			c := testcli.BuildCluster(t, testcluster.MockBucket(handler))

			const want = "does not list keys in order"
			for range 2 { // as an orchestrator would
				wantError(t, c.Broker(1).TryStart(), want)
			}
			for _, command := range []string{"bucket check", "doctor"} {
				said, err := allOutput(t, words(command, "--config", c.ConfigFile(1))...)
				if err == nil || !strings.Contains(said, want) {
					t.Errorf("varve %s: %v\n%s", command, err, said)
				}
			}
			if keys := store.Keys(); len(keys) > 0 {
				t.Errorf("left: %q", keys)
			}
		})
	}
}

func TestDoctorAndTheBucketCheckWarnOfTheSame(t *testing.T) {
	t.Parallel()
	var largest int64
	locked := forbidsVersions(http.MethodDelete)
	store := buckettest.Kind{Versioning: "Enabled", Refuse: func(r *http.Request) *buckettest.Answer {
		if r.ContentLength > 1<<20 {
			largest = r.ContentLength
		}
		return locked(r)
	}}.NewStore()
	c := testcli.BuildCluster(t, testcluster.MockBucket(store))

	for _, command := range []string{"bucket check", "doctor"} {
		said, _ := allOutput(t, words(command, "--config", c.ConfigFile(1))...)
		said = strings.Join(strings.Fields(said), " ")
		for _, want := range []string{"s3:DeleteObjectVersion", buckets.VersionsAreHeld, buckets.CannotFence} {
			if !strings.Contains(said, want) {
				t.Errorf("varve %s does not say %q:\n%s", command, want, said)
			}
		}
	}
	if largest > 0 {
		t.Errorf("an object of %d bytes stays", largest)
	}
}

func TestARestoreNamesBackupsBehindDeleteMarkers(t *testing.T) {
	testenv.CI(t)
	store := buckettest.Kind{Conditions: true, Versioning: "Enabled"}.NewStore()
	c := startTakeoverCluster(t, testcluster.MockBucket(store))
	c.create("events", 1, 1)
	c.StopAll(t)
	isBackup := func(key string) bool { return strings.Contains(key, "backup/") }
	if !slices.ContainsFunc(store.Keys(), isBackup) {
		t.Fatalf("no backup among %q", store.Keys())
	}
	for _, key := range store.Keys() {
		store.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodDelete, "/varve/"+key, nil))
	}

	config := testcli.WriteBrokerConfig(t, map[string]string{"varve.metadata.url": testpg.EmptyURL(t),
		"varve.bucket.url": c.BucketURL()})
	mustRefuse(t, "delete markers hide", "restore", "--disks-lost", "--config", config)
	mustRefuse(t, "delete markers hide", "topic", "list", "--bucket", c.BucketURL())
}
