package buckets

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/tiering/buckettest"
)

// TestAProfileCountsBeforeTheEnvironment: so two buckets of one process can have keys of their own.
func TestAProfileCountsBeforeTheEnvironment(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "credentials")
	err := os.WriteFile(keys, []byte("[reader]\naws_access_key_id = reads\naws_secret_access_key = secret\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_CONFIG_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "writes", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true"} {
		t.Setenv(name, value)
	}

	store := buckettest.Amazon.NewStore()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if signed := r.Header.Get("Authorization"); !strings.Contains(signed, "Credential=reads/") {
			t.Errorf("a request is signed by %q", signed)
		}
		store.ServeHTTP(w, r)
	}))
	defer server.Close()

	for _, url := range []string{"s3://varve?region=us-east-1&endpoint=" + server.URL,
		"minio://varve?region=us-east-1&secure=false&endpoint=" + server.Listener.Addr().String()} {
		if _, err := Open(t.Context(), url+"&profile=reader"); err != nil {
			t.Error(err)
		}
		if _, err := Open(t.Context(), url+"&profile=misspelt"); err == nil {
			t.Errorf("%s is opened with a profile that does not exist", url)
		}
	}
}
