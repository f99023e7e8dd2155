package buckets

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"varve/internal/bucket/objstore"
	"varve/tiering/buckettest"
)

// SeaweedFS accepts the header of a CRC32C without checking it.
func TestAStoreThatIgnoresCRC32CGetsMD5(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	store := buckettest.Kind{}.NewStore()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("x-amz-checksum-crc32c")
		store.ServeHTTP(w, r)
	}))
	defer server.Close()

	for _, url := range []string{"s3://varve?endpoint=http://", "minio://varve?secure=false&endpoint="} {
		b, err := Open(t.Context(), url+server.Listener.Addr().String()+"&region=us-east-1")
		if err == nil {
			err = PutAndCompare(t.Context(), b, "probe", []byte("x"), false)
		}
		if err == nil {
			err = b.Put(t.Context(), "damaged", strings.NewReader("x"), objstore.PutOptions{Size: 1, CRC32C: 7})
		}
		if !errors.Is(err, objstore.ErrChecksum) {
			t.Errorf("%s: %v", url, err)
		}
	}
}
