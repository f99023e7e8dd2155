package doctor

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/buckettest"
	_ "varve/tiering/s3" // registers s3://
)

// startGoogleByS3 returns a store whose objects all get one class, and a bucket URL that counts as Google's.
func startGoogleByS3(t *testing.T, class string) (*buckettest.Store, string) {
	kind := buckettest.Google
	kind.Refuse = func(r *http.Request) *buckettest.Answer {
		r.Header.Set("X-Amz-Storage-Class", class)
		return buckettest.Google.Refuse(r)
	}
	store := kind.NewStore()

	// Google's name is only in the path: all requests stay on loopback.
	const path = "/storage.googleapis.com"
	server := httptest.NewServer(http.StripPrefix(path, store))
	t.Cleanup(server.Close)
	return store, "s3://varve/p?endpoint=" + server.URL + path
}

// TestAColdDefaultClassIsAWarning: through S3's API, the driver cannot keep tails and backups hot.
func TestAColdDefaultClassIsAWarning(t *testing.T) {
	// The SDK reads the process's environment, so this test is not parallel.
	t.Setenv("AWS_ACCESS_KEY_ID", "key-of-the-mock")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-the-mock")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")

	diagnose := func(class string) []Diagnosis {
		store, url := startGoogleByS3(t, class)
		cfg, wrong := config.Examine(map[string]string{"varve.bucket.url": url})
		if len(wrong) > 0 {
			t.Fatal(wrong)
		}

		d := &doctor{
			static: cfg,
			image:  func() (*metadata.Image, error) { return &metadata.Image{}, nil },
			route:  func() (buckets.Route, error) { return buckets.Route{Read: url}, nil },
		}
		found := d.checkClasses(t.Context())
		if left := store.Keys(); len(left) > 0 {
			t.Errorf("%s: the check has left %q", class, left)
		}
		return found
	}

	if found := diagnose("STANDARD"); len(found) > 0 {
		t.Errorf("a hot default class: %+v", found)
	}

	found := diagnose("COLDLINE")
	if len(found) != 1 {
		t.Fatalf("a cold default class: %+v, want one warning", found)
	}
	got := found[0]
	if got.Status != DiagnosisWarning || !strings.Contains(got.Found, "COLDLINE") ||
		!strings.Contains(got.Why, "90 days") {
		t.Errorf("a cold default class: %+v", got)
	}
}
