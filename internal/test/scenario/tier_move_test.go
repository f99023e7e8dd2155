package scenario

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/bucket/buckets"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/tiering/buckettest"
)

// A storedTopic is a cluster whose topic orders has the records that write has made.
type storedTopic struct {
	*testcluster.Cluster
	t       *testing.T
	records int
}

func startStoredTopic(t *testing.T, options ...testcluster.ClusterOption) *storedTopic {
	c := &storedTopic{Cluster: testcli.BuildCluster(t, options...), t: t}
	c.StartAll(t)
	mustSay(t, "OK", words("topic create orders -c segment.bytes=1048576 -c local.retention.bytes=1 --brokers",
		c.Bootstrap())...)
	c.write(large, 3)
	return c
}

func (c *storedTopic) write(value func(int) string, n int) {
	client := newClient(c.t, c.Bootstrap(), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range n {
		mustProduce(c.t, client, value(c.records))
		c.records++
	}
	sql := testpg.Connect(c.t, c.DatabaseURL())
	testwait.Until(c.t, time.Minute, "the uploads", func() bool {
		return testpg.Value[int](c.t, sql, `SELECT count(*) FROM remote_segment WHERE state = 1`) >= n-1
	})
}

func (c *storedTopic) wantAll() {
	c.t.Helper()
	mustSay(c.t, strings.Repeat("r", c.records), words("topic consume orders -o :end -f r --brokers", c.Bootstrap())...)
}

func (c *storedTopic) move(dir, flags string) []string {
	return words("tier move file://"+dir+" "+flags+" --config", c.ConfigFile(1))
}

func (c *storedTopic) stopAndCopy() string {
	c.StopAll(c.t)
	dir := c.t.TempDir()
	check(c.t, os.CopyFS(dir, os.DirFS(c.BucketDir())))
	return dir
}

// wantRefused returns why a broker with its bucket in dir does not start.
func (c *storedTopic) wantRefused(dir, why string) string {
	c.t.Helper()
	said, err := allOutput(c.t, "broker", "--config", c.configFor(dir))
	if err == nil || !strings.Contains(said, why) {
		c.t.Fatalf("%v, want an error with %q in\n%s", err, why, said)
	}
	return said
}

func (c *storedTopic) configFor(dir string) string {
	return testcli.WriteBrokerConfig(c.t, map[string]string{"node.id": "2", "varve.metadata.url": c.DatabaseURL(),
		"varve.bucket.url": "file://" + dir})
}

func TestOnlyACompleteCopyOfTheBucketIsAccepted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startStoredTopic(t)
	original, stale := c.BucketDir(), c.stopAndCopy()
	c.StartAll(t)
	c.wantRefused(stale, "which is in use at")
	mustRefuse(t, "which the brokers use", "tier", "verify", "--config", c.configFor(stale))
	c.write(strconv.Itoa, 1)
	complete := c.stopAndCopy()
	c.wantRefused(stale, "that lacks the latest tail objects")

	c.Reconfigure(t, testcluster.BucketDir(complete))
	c.StartAll(t)
	c.write(large, 6)
	c.wantAll()
	mustRefuse(t, "stop them all first", c.move(original, "--adopt")...)
	c.StopAll(t)
	said := c.wantRefused(original, "that lacks the object")

	mustRefuse(t, "is no copy", c.move(t.TempDir(), "--adopt")...)
	mustSay(t, "removes the records that neither this copy", c.move(original, "--adopt --dry-run")...)
	c.wantRefused(original, "that lacks the object")
	mustSay(t, "tier verify", append(testcli.Advice(t, said, "tier move"), "--config", c.ConfigFile(1))...)
	c.Reconfigure(t, testcluster.BucketDir(original))
	c.StartAll(t)
}

func TestAnotherAddressOfTheStoreIsAccepted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	store := buckettest.Kind{}.NewStore()
	other := httptest.NewServer(store)
	t.Cleanup(other.Close)
	c := testcli.BuildCluster(t, testcluster.MockBucket(store))
	c.StartAll(t)
	url := "s3://varve/p?region=us-east-1&endpoint=" + other.URL
	mustRefuse(t, "the same store at another address", "tier", "move", url, "--config", c.ConfigFile(1))
	below := strings.Replace(url, "/p?", "/p/below?", 1)
	mustRefuse(t, "overlap", "tier", "move", below, "--config", c.ConfigFile(1))

	// The new broker cannot reach the recorded address, so the running one has to write the probe.
	testpg.Connect(t, c.DatabaseURL()).Exec(t, `UPDATE bucket_location SET record = record || '{"url": ""}'`)
	startBroker(t, map[string]string{"node.id": "2", "varve.metadata.url": c.DatabaseURL(), "varve.bucket.url": url})
}

func TestTheBucketMoves(t *testing.T) {
	t.Parallel()
	c := startStoredTopic(t)
	target := t.TempDir()
	mustRefuse(t, "overlap", c.move(c.BucketDir()+"/below", "")...)
	mustRefuse(t, "give an empty bucket", c.move(filepath.Dir(writeText(t, "notes", "mine")), "")...)
	mustSay(t, "segments", c.move(target, "--dry-run")...)
	mustRefuse(t, "no move is under way", c.move(target, "--cancel")...)
	link := filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(c.BucketDir(), link))
	if said := mustSay(t, "in this store already", c.move(link, "")...); strings.Contains(said, "elete") {
		t.Errorf("a move to the same directory says\n%s", said)
	}
	for range 2 {
		mustSay(t, "delete Varve's objects in "+c.BucketURL()+"\n", c.move(target, "")...)
	}
	mustRefuse(t, "away from this bucket", "restore", "--bucket", c.BucketURL(), "--metadata", testpg.URL(t))

	// Nobody has changed varve.bucket.url.
	check(t, os.RemoveAll(c.BucketDir()))
	c.write(large, 2)
	c.StopAll(t)
	check(t, os.RemoveAll(c.LogDir(1)))
	c.StartAll(t)
	c.write(strconv.Itoa, 1) // a producer waits for the takeover
	c.wantAll()
	mustSay(t, "", "tier", "verify", "--config", c.ConfigFile(1))
}

func TestAMoveIsInterruptedAndCancelled(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startStoredTopic(t)
	store, copying, resume := buckettest.Kind{}.NewStore(), make(chan string, 100), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".log") {
			copying <- strings.TrimPrefix(r.URL.Path, "/varve/p/")
			<-resume
			w.WriteHeader(http.StatusForbidden)
			return
		}
		store.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	fail := sync.OnceFunc(func() { close(resume) })
	defer fail()
	url := "s3://varve/p?region=us-east-1&endpoint=" + server.URL
	move, ended := words("tier move "+url+" --config", c.ConfigFile(1)), make(chan error, 1)
	go func() { _, err := runVarve(t, move...); ended <- err }()
	var key string
	select {
	case key = <-copying:
	case err := <-ended:
		t.Fatal(err)
	}

	_, refusal := runVarve(t, c.move(t.TempDir(), "")...)
	cancel := append(testcli.Advice(t, fmt.Sprint(refusal), "tier move"), "--config", c.ConfigFile(1))
	mustRefuse(t, "has not finished copying", "restore", "--bucket", url, "--metadata", testpg.URL(t))
	if out, _ := runVarve(t, "doctor", "--config", c.ConfigFile(1)); !strings.Contains(out, "the bucket is moving") {
		t.Errorf("doctor says:\n%s", out)
	}
	wantDeletionWaits(t, c.DatabaseURL(), key)

	if fail(); <-ended == nil {
		t.Fatal("the move has succeeded without its segments")
	}
	testpg.Connect(t, c.DatabaseURL()).Exec(t, `UPDATE bucket_location SET lease_until = now()`)
	mustSay(t, "which has all records", append(cancel, "--dry-run")...)
	mustSay(t, "stays in the old store", cancel...)
	server.Close()
	c.write(large, 5)
	c.wantAll()
}

// wantDeletionWaits fails if a deletion of key ends although its copy could still arrive.
func wantDeletionWaits(t *testing.T, database, key string) {
	store, err := postgres.Open(t.Context(), postgres.Config{URL: database})
	check(t, err)
	defer store.Close()
	both, err := buckets.Route{Old: "file://" + t.TempDir(), New: "file://" + t.TempDir()}.Open(t.Context(), store)
	check(t, err)
	check(t, both.Delete(t.Context(), []string{"another"}))

	soon, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if both.Delete(soon, []string{key}) == nil {
		t.Errorf("%s counts as deleted while it is being copied", key)
	}
}
