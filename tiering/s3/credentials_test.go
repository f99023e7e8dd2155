package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"varve/tiering"
	"varve/tiering/buckettest"
)

// By this machine's clock, the first credentials have another hour.
func TestCredentialsThatTheStoreFindsExpiredAreReplacedWithinTheRequest(t *testing.T) {
	var issued atomic.Int64
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId": "key", "SecretAccessKey": "secret", "Token": "%d", "Expiration": %q}`,
			issued.Add(1), time.Now().Add(time.Hour).Format(time.RFC3339))
	}))
	defer issuer.Close()
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_PROFILE": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_WEB_IDENTITY_TOKEN_FILE": "", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": issuer.URL} {
		t.Setenv(name, value)
	}

	store := buckettest.Kind{Refuse: func(r *http.Request) *buckettest.Answer {
		if r.Method == http.MethodHead || r.Header.Get("X-Amz-Security-Token") != "1" {
			return nil
		}
		return &buckettest.Answer{Status: http.StatusBadRequest, Code: "ExpiredToken"}
	}}.Start(t)
	b, err := Open(t.Context(), &url.URL{Scheme: "s3", Host: "varve", RawQuery: "endpoint=http://" + store.Endpoint})
	if err != nil {
		t.Fatal(err)
	}

	_, err = b.Get(t.Context(), "absent", 0, 1)
	if !errors.Is(err, tiering.ErrNotFound) || issued.Load() != 2 {
		t.Errorf("%v, after %d credentials were issued", err, issued.Load())
	}
}
