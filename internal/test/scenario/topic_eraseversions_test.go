package scenario

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/tiering/buckettest"
)

type refusal = func(*http.Request) *buckettest.Answer

// forbidsVersions refuses requests of one method for versions. A lock answers a DELETE so.
func forbidsVersions(method string) refusal {
	return func(r *http.Request) *buckettest.Answer {
		if r.Method != method {
			return nil
		}
		return buckettest.Forbids("versionId")(r)
	}
}

// A versionedCluster is a broker with the topic flights in a bucket with versioning.
type versionedCluster struct {
	*tieredCluster
	store  *buckettest.Store
	refuse atomic.Pointer[refusal]
}

func startVersioned(t *testing.T) *versionedCluster {
	t.Helper()
	c := &versionedCluster{}
	c.allow()
	c.store = buckettest.Kind{Versioning: "Enabled",
		Refuse: func(r *http.Request) *buckettest.Answer { return (*c.refuse.Load())(r) }}.Start(t)
	c.tieredCluster = startWithHistory(t, urlOf(c.store))
	return c
}

func (c *versionedCluster) allow() { c.refuse.Store(new(buckettest.Forbids())) }

// startWithHistory returns a cluster whose topic has had three segments. The first two are deleted
// from the bucket. The first and the last have the key.
func startWithHistory(t *testing.T, bucket string) *tieredCluster {
	t.Helper()
	c := startTiered(t, "varve.bucket.url="+bucket,
		without("varve.undelete.ms", "removed segments have to be deleted"), "log.retention.check.interval.ms=50",
		fastTails)
	c.create("varve.upload.max.age.ms=1000")
	for i, keys := range [][]string{{forgotten, "a"}, {"bystander", "b"}, {forgotten, "c"}} {
		c.produce(c.client, keys...)
		awaitTiered(t, c.client, int64(2*(i+1)))
	}
	c.deleteRecords(4)
	c.awaitSwept(2, `SELECT count(*) FROM remote_segment WHERE state = 3`)
	return c
}

func (c *versionedCluster) wantVersionsWith(text string, want int) []string {
	c.t.Helper()
	found := c.store.VersionsWith(text)
	if len(found) != want {
		c.t.Fatalf("%d versions have %s, want %d: %q", len(found), text, want, found)
	}
	return found
}

// wantSegmentVersionsWith counts only versions of segments: whether a record is shipped before its
// upload depends on timing. It returns those of tail objects, too.
func (c *versionedCluster) wantSegmentVersionsWith(text string, want int) []string {
	c.t.Helper()
	found := c.store.VersionsWith(text)
	if got := strings.Count(strings.Join(found, " "), ".log?"); got != want {
		c.t.Fatalf("%d versions of segments have %s, want %d: %q", got, text, want, found)
	}
	return found
}

func idOfErasure(said string) string {
	return regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
}

// TestEraseDeletesOldVersions: the key is in the version of an object that retention has deleted,
// and in that of the object which the erasure replaces. While the store keeps them, the erasure
// fails and says so. Versions without the key stay.
func TestEraseDeletesOldVersions(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startVersioned(t)
	const erase = "erase flights --key " + forgotten
	c.expect(true, erase+" --dry-run", "0 to 0", "?versionId=", "4 to 4")
	c.wantSegmentVersionsWith(forgotten, 2)

	c.refuse.Store(new(forbidsVersions(http.MethodDelete)))
	locked := c.expect(false, erase, "NOT COMPLETE", "Object Lock")
	for _, version := range c.wantSegmentVersionsWith(forgotten, 2) {
		if !regexp.MustCompile(`kept +` + regexp.QuoteMeta(strings.TrimPrefix(version, "p/"))).MatchString(locked) {
			t.Errorf("version %s is not named in\n%s", version, locked)
		}
	}

	c.allow()
	c.store.SetVersioning("Suspended")
	c.expect(true, erase, "deleted", "0 to 0", "4 to 4")
	c.wantVersionsWith(forgotten, 0)
	c.wantSegmentVersionsWith("bystander", 1)
	c.expectRecords("flights", "5:c")
	c.expect(true, "erase flights --receipt "+idOfErasure(locked))
}

// TestEraseClaimsNothingOfUnknownVersions: nothing is called deleted that the brokers have not seen go.
func TestEraseClaimsNothingOfUnknownVersions(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startVersioned(t)
	const erase = "erase flights --key " + forgotten

	c.refuse.Store(new(buckettest.Forbids("versions")))
	said := c.expect(false, erase, "unknown", "s3:ListBucketVersions", "NOT COMPLETE")
	if strings.Contains(said, " deleted ") {
		t.Errorf("the receipt says\n%s", said)
	}

	// This store takes the deletion of a version for that of the object.
	c.refuse.Store(new(func(r *http.Request) *buckettest.Answer {
		if r.Method == http.MethodDelete {
			r.URL.RawQuery = ""
		}
		return nil
	}))
	c.expect(false, erase, "still lists them")

	// What cannot be read may have the key.
	c.refuse.Store(new(forbidsVersions(http.MethodGet)))
	said = c.expect(true, erase, "unreadable")
	c.wantVersionsWith(forgotten, 0)

	c.sql.Exec(t, `UPDATE erasure_partition SET versions = DEFAULT`)
	c.expect(false, "erase flights --receipt "+idOfErasure(said), "of an earlier release")
}

// TestEraseInVersionsAndAFork: an object stays for a fork, whose deletion then turns it into an old
// version. The receipt does not take that for its end. The versions of other topics stay.
func TestEraseInVersionsAndAFork(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startVersioned(t)
	c.expect(true, "fork flights check --offset 0:6")
	c.expect(true, "fork flights other --offset 0:6")
	first := idOfErasure(c.expect(false, "erase flights --key "+forgotten, "stay for topic check and other"))
	c.wantVersionsWith(forgotten, 1)

	c.refuse.Store(new(forbidsVersions(http.MethodDelete)))
	c.deleteTopic("other")
	c.awaitSwept(1, `SELECT count(*) FROM remote_segment WHERE shares IS NOT NULL`)
	c.expect(false, "erase check --key "+forgotten, "Object Lock")
	c.expect(false, "erase flights --receipt "+first, "were still needed")

	// The version is below the original's prefix, and no row of the fork names it any more.
	c.allow()
	c.expect(true, "erase check --key "+forgotten)
	c.wantVersionsWith(forgotten, 0)
	c.expect(true, "erase flights --receipt "+first)
}

// TestEraseKeepsTheLastCopyOfOtherRecords: somebody has deleted an object whose records could be
// restored. Its version has the key, but is the only way to get the others back.
func TestEraseKeepsTheLastCopyOfOtherRecords(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startVersioned(t)
	c.sql.Exec(t, `UPDATE remote_segment SET state = 2, claimed_until = now() + interval '1 day' WHERE base_offset = 0`)
	c.expect(false, "erase flights --key "+forgotten, "remove their delete markers")
	c.wantSegmentVersionsWith("about a", 1)
}

// TestEraseUnderObjectLock is TestEraseDeletesOldVersions with a real store.
func TestEraseUnderObjectLock(t *testing.T) {
	testenv.All(t)
	s := testminio.Start(t)
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)

	s.LockedBucket(t, "locked")
	c := startWithHistory(t, "s3://locked/p?endpoint=http://"+s.Endpoint)
	said := c.expect(false, "erase flights --key "+forgotten, "Object Lock", "NOT COMPLETE")
	if strings.Count(said, ".log?versionId=") != 2 {
		t.Errorf("the receipt says\n%s", said)
	}
	c.expect(true, "erase flights --key nobody")

	s.Bucket(t, "versioned")
	s.SetVersioning(t, "versioned", "Enabled")
	c = startWithHistory(t, "minio://versioned/p?secure=false&endpoint="+s.Endpoint)
	c.expect(true, "erase flights --key "+forgotten, "0 to 0", "4 to 4")
	c.bucket = filepath.Join(s.Dir(), "versioned")
	if left := c.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}
}
