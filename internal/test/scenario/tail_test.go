package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/tiering/buckettest"
)

// TestVerifyReadsTailObjects: the broker ships when it stops, long before its interval is over.
func TestVerifyReadsTailObjects(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, "varve.tail.interval.ms=3600000")
	c.create()
	c.fill(large, 0, 1)
	c.brokers[0].Stop(t)
	const command = "tier verify flights --max-rate 0"
	c.says(command, "tail objects?, and the records of [12]", " 0 problems")

	objects, err := filepath.Glob(filepath.Join(c.bucket, "tail/*/*/*"))
	check(t, err)
	last := objects[len(objects)-1]
	if info, err := os.Stat(last); err != nil || info.Size() < 1000 {
		t.Fatalf("the record is not in %s: %v", last, err)
	}
	buckettest.Rot(t, last)
	c.refuses(command, "a tail object: .*fails its checksum", "1 problems")
}

// TestEraseInVersionsOfTailObjects: no segment has the records yet.
func TestEraseInVersionsOfTailObjects(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	store := buckettest.Kind{Versioning: "Enabled"}.Start(t)
	c := startTiered(t, "varve.bucket.url="+urlOf(store), fastTails)
	c.create()
	c.produce(c.client, forgotten, "bystander")
	inTail := func() error {
		found := store.VersionsWith("bystander")
		if !slices.ContainsFunc(found, func(key string) bool { return strings.Contains(key, "/tail/") }) {
			return fmt.Errorf("the other record is only in %q", found)
		}
		return nil
	}
	eventually(t, inTail)

	c.expect(true, "erase flights --dry-run --key "+forgotten, "tail/")
	c.expect(true, "erase flights --key "+forgotten, "tail/", "?versionId=")
	if found := store.VersionsWith(forgotten); len(found) > 0 {
		t.Errorf("the key is in %q", found)
	}
	check(t, inTail())
}
