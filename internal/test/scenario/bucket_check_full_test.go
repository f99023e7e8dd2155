package scenario

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcloud"
	"varve/internal/test/testenv"
	"varve/tiering/buckettest"
)

// TestBucketCheckOfSoftDelete: with the providers' defaults the check has no warning, and says what soft delete means.
func TestBucketCheckOfSoftDelete(t *testing.T) {
	t.Parallel()
	for _, start := range testcloud.Providers {
		said, err := runVarve(t, "bucket", "check", "--url", start(t).URL)
		if err != nil || strings.Contains(said, "warning") || !strings.Contains(said, "note: soft delete is on") {
			t.Errorf("%v\n%s", err, said)
		}
	}
}

// TestFullBucketCheckOfABrokenStore: the store lists from the wrong place, and repeats the secret in a refusal.
// Its versioning leaves delete markers.
func TestFullBucketCheckOfABrokenStore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	secret := os.Getenv("AWS_SECRET_ACCESS_KEY")
	kind := buckettest.Amazon
	kind.Versioning = "Enabled"
	kind.Refuse = func(r *http.Request) *buckettest.Answer {
		if strings.Contains(r.URL.Path, "/large") || strings.Contains(r.URL.Path, "/many/") {
			return &buckettest.Answer{Status: http.StatusBadRequest, Code: "InvalidArgument", Message: secret}
		}
		if strings.Contains(r.URL.Query().Get("prefix"), "/list") { // elsewhere, the first steps would notice it
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "start-after", "ignored", 1)
		}
		return nil
	}
	s := kind.Start(t)

	said, err := runVarve(t, "bucket", "check", "--full", "--url", urlOf(s))
	if err == nil || strings.Count(said, "FAILED") != 3 || strings.Contains(said, secret) ||
		!strings.Contains(said, "/: a delete marker for each object") ||
		s.VersionsWith("varve looks") != nil || len(s.Keys()) > 0 {
		t.Errorf("%v, left: %q, %q\n%s", err, s.Keys(), s.VersionsWith("varve looks"), said)
	}
}

// TestCommandsMakeNoBucket: the file system of a running broker's bucket is not mounted. If a command made the
// directory a bucket, the broker would upload into it.
func TestCommandsMakeNoBucket(t *testing.T) {
	t.Parallel()
	c := startTiered(t)
	c.create()
	mountPoint := t.TempDir()

	for _, dir := range []string{mountPoint, filepath.Join(mountPoint, "below")} {
		config := filepath.Join(t.TempDir(), "varve.properties")
		settings := "varve.metadata.url=" + c.url + "\nvarve.bucket.url=file://" + dir + "\n"
		if err := os.WriteFile(config, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}

		for line, succeeds := range map[string]bool{"bucket check": true, "doctor": false, "tier verify": false,
			"restore --drill": false, "restore": false} {
			said, err := runVarve(t, append(strings.Fields(line), "--config", config)...)
			made, _ := os.ReadDir(mountPoint)
			if succeeds != (err == nil) || len(made) > 0 {
				t.Fatalf("%s: %v, and it has made %v\n%s", line, err, made, said)
			}
		}
	}
}
