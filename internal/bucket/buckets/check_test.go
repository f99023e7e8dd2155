package buckets

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	_ "varve/tiering/minio" // registers minio://
	_ "varve/tiering/s3"    // registers s3://
)

// TestBucketURLsKeepSecrets: no mistake in a URL shows the credentials that somebody wrote there.
func TestBucketURLsKeepSecrets(t *testing.T) {
	// One URL is valid, and must reach neither Amazon nor a metadata service.
	store := httptest.NewServer(http.NotFoundHandler())
	defer store.Close()
	t.Setenv("AWS_ENDPOINT_URL", store.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")

	for _, text := range []string{
		"s3://AKIA:hid/den@logs", "s3://AKIA:hid%den@logs", "s3://logs?AWS_SECRET_ACCESS_KEY=hidden",
		"minio://AKIA:hidden@logs", "file://AKIA:hidden@host/x", "ftp://AKIA:hidden@logs",
	} {
		if _, err := Open(t.Context(), text); err == nil || strings.Contains(err.Error(), "hid") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
