package scenario

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/tiering/buckettest"
)

// A fork keeps the filter with the key, and then a lock. Receipts name it until its last version is gone.
func TestEraseUsesAndDeletesKeyFilters(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := &versionedCluster{}
	c.allow()
	c.store = buckettest.Kind{Versioning: "Enabled",
		Refuse: func(r *http.Request) *buckettest.Answer { return (*c.refuse.Load())(r) }}.Start(t)
	c.tieredCluster = startTiered(t, "varve.bucket.url="+urlOf(c.store))
	c.create("varve.upload.max.age.ms=100", "varve.tier.key.filters=true")
	for i, key := range []string{"a", "b", forgotten} {
		c.produce(c.client, key)
		awaitTiered(t, c.client, int64(i+1))
	}
	c.expect(true, "fork flights check --offset 0:3")

	const key, estimate = " --key " + forgotten, "a full scan of 3 segments"
	c.expect(true, "erase check --dry-run"+key, estimate, "costs about 0.00", "skipped ")
	if said := c.expect(true, "erase flights --dry-run --full-scan"+key, estimate); strings.Contains(said, "skipped") {
		t.Errorf("a full scan says\n%s", said)
	}
	said := c.expect(false, "erase flights"+key, "stay for topic check", "every key matched")
	kept := regexp.MustCompile(`key filter +kept +(\S+)`).FindAllStringSubmatch(said, -1)
	if len(kept) != 1 {
		t.Fatalf("the receipt says\n%s", said)
	}
	version := kept[0][1]
	exists := func() bool { return strings.Contains(strings.Join(c.store.VersionsWith("VARVSKP1"), " "), version) }

	c.refuse.Store(new(func(r *http.Request) *buckettest.Answer {
		if !strings.HasSuffix(r.URL.Path, ".idx") {
			return nil
		}
		return forbidsVersions(http.MethodDelete)(r)
	}))
	if c.expect(false, "erase check"+key, "Object Lock", version); !exists() {
		t.Fatal("the locked filter is gone")
	}
	c.allow()
	if c.expect(true, "erase check"+key, version); exists() {
		t.Error("the filter outlasts its records")
	}
}
