package buckettest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"

	"varve/internal/test/testminio"
	"varve/tiering"
)

// A Driver is a driver for S3 stores as the suites need it.
type Driver struct {
	// User and Password name the environment variables that credentials are taken from.
	User, Password string
	// URL returns the URL of BUCKET or BUCKET/PREFIX on a server without TLS. Further parameters
	// may be appended to it.
	URL  func(bucketAndPrefix, endpoint string) string
	Open func(ctx context.Context, u *url.URL) (tiering.Bucket, error)
}

// Start runs a real server with an empty bucket "varve". Its credentials are in the environment
// until the test ends.
func (d Driver) Start(t *testing.T) *testminio.Server {
	t.Helper()
	s := testminio.Start(t)
	s.Bucket(t, "varve")

	t.Setenv(d.User, s.AccessKey)
	t.Setenv(d.Password, s.SecretKey)
	return s
}

// OpenAt opens BUCKET or BUCKET/PREFIX on a server. parameters end the URL, each as &name=value.
func (d Driver) OpenAt(t *testing.T, bucketAndPrefix, endpoint, parameters string) (tiering.Bucket, error) {
	t.Helper()
	u, err := url.Parse(d.URL(bucketAndPrefix, endpoint) + parameters)
	if err != nil {
		t.Fatal(err)
	}
	return d.Open(t.Context(), u)
}

// openMock opens bucket "varve" on a server that takes any credentials.
func (d Driver) openMock(t *testing.T, endpoint, parameters string) (tiering.Bucket, error) {
	t.Helper()
	d.setMockCredentials(t)
	return d.OpenAt(t, "varve", endpoint, parameters)
}

// setMockCredentials keeps the driver from looking for credentials elsewhere.
func (d Driver) setMockCredentials(t *testing.T) {
	t.Setenv(d.User, "x")
	t.Setenv(d.Password, "xxxxxxxx")
}

// stayHere has a driver ask a server of the test where it would ask others for credentials, or use
// Amazon's endpoint.
func stayHere(t *testing.T) (endpoint string) {
	t.Helper()
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)

	for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
		"AWS_EC2_METADATA_SERVICE_ENDPOINT"} {
		t.Setenv(name, s.URL)
	}
	for _, name := range []string{"AWS_PROFILE", "AWS_WEB_IDENTITY_TOKEN_FILE",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	return s.Listener.Addr().String()
}

// WrongURLs tests that a mistake in a URL is told, not ignored. SERVER in a URL stands for the
// address of a server.
func (d Driver) WrongURLs(t *testing.T, texts ...string) {
	server := stayHere(t)
	for _, text := range texts {
		u, err := url.Parse(strings.ReplaceAll(text, "SERVER", server))
		if err != nil {
			t.Fatal(err)
		}

		if _, err := d.Open(t.Context(), u); err == nil || !strings.Contains(err.Error(), "want") &&
			!strings.Contains(err.Error(), "no parameter") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
