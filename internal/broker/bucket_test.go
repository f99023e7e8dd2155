package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"varve/internal/base/logging"
	"varve/internal/broker/preflight"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/tiering"
	"varve/tiering/buckettest"
	_ "varve/tiering/minio" // registers minio://
	_ "varve/tiering/s3"    // registers s3://
)

// A directory that cannot be made is no store that comes back: a broker that started without it
// would fill its disks.
func TestABucketThatOnlyTheOperatorCanMend(t *testing.T) {
	t.Parallel()
	taken := filepath.Join(t.TempDir(), "taken")
	if err := os.WriteFile(taken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := openSoon(t.Context(), logging.NewStderr(), buckets.Config("file://"+taken+"/bucket", ""))
	if err == nil {
		t.Errorf("the broker starts with %T", b)
	}
	if !preflight.IsAway(&fs.PathError{Op: "mkdir", Path: "/nfs/bucket", Err: syscall.ESTALE}) {
		t.Error("a file system whose server is away ends the broker")
	}
}

// TestAStoreThatIsNotTrusted: a store that no secure connection leads to is there, and stays like
// that. A broker that took it for one that is away would wait for ever, and fill its disks.
func TestAStoreThatIsNotTrusted(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "x")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "x")
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	secure.StartTLS()
	defer secure.Close()
	for endpoint, remedy := range map[string]string{
		"https://" + buckettest.Kind{}.Start(t).Endpoint: "endpoint=http://",
		secure.URL: "AWS_CA_BUNDLE",
	} {
		address := "s3://varve/p?endpoint=" + url.QueryEscape(endpoint)
		_, err := openSoon(t.Context(), logging.NewStderr(), buckets.Config(address, ""))
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}

// TestAStoreOfOnesOwnAuthority: with the authority's file where the error above asks for it, each
// driver writes and reads over TLS.
func TestAStoreOfOnesOwnAuthority(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "x")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "x")
	authority := newTestAuthority(t)
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, authority.pem, 0o600); err != nil {
		t.Fatal(err)
	}
	secure := httptest.NewUnstartedServer(buckettest.Kind{}.Start(t))
	secure.TLS = &tls.Config{}
	_, secure.TLS.Certificates = authority.sign("store")
	secure.StartTLS()
	defer secure.Close()

	for variable, address := range map[string]string{
		"AWS_CA_BUNDLE": "s3://varve/p?endpoint=" + url.QueryEscape(secure.URL),
		"SSL_CERT_FILE": "minio://varve/p?endpoint=" + secure.Listener.Addr().String(),
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, file)
			b, err := buckets.Open(t.Context(), address)
			if err != nil {
				t.Fatal(err)
			}

			const text = "records"
			options := tiering.PutOptions{Size: int64(len(text)),
				CRC32C: crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli))}
			if err := b.Put(t.Context(), variable, strings.NewReader(text), options); err != nil {
				t.Fatal(err)
			}
			body, err := b.Get(t.Context(), variable, 0, options.Size)
			if err != nil {
				t.Fatal(err)
			}
			defer body.Close()
			if got, err := io.ReadAll(body); string(got) != text {
				t.Errorf("read %q, %v", got, err)
			}
		})
	}
}

// The bucket that a broker gets while the store is away works once the store is back.
func TestAStoreThatComesBack(t *testing.T) {
	t.Parallel()
	directory := "file://" + t.TempDir()
	away := true
	open := func(ctx context.Context) (tiering.Bucket, error) {
		if away {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		return buckets.Open(ctx, directory)
	}
	b, err := openSoon(t.Context(), logging.NewStderr(), bucket.Config{Open: open})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Delete(t.Context(), []string{"a"}); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
	away = false
	if err := b.Delete(t.Context(), []string{"a"}); err != nil {
		t.Error(err)
	}
}
