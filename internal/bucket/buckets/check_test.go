package buckets

import (
	"strings"
	"testing"
)

// TestBucketURLsKeepSecrets: no mistake in a URL shows the credentials that somebody wrote there.
func TestBucketURLsKeepSecrets(t *testing.T) {
	for _, text := range []string{
		"s3://AKIA:hid/den@logs", "s3://AKIA:hid%den@logs", "s3://logs?AWS_SECRET_ACCESS_KEY=hidden",
		"minio://AKIA:hidden@logs", "file://AKIA:hidden@host/x", "ftp://AKIA:hidden@logs",
	} {
		if _, err := Open(t.Context(), text); err == nil || strings.Contains(err.Error(), "hid") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
