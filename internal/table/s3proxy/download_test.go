package s3proxy

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/table/credentials"
)

// A strictWriter enforces its deadline, and needs one.
type strictWriter struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (w *strictWriter) SetWriteDeadline(at time.Time) error { w.deadline = at; return nil }

func (w *strictWriter) Write(b []byte) (int, error) {
	if time.Now().After(w.deadline) || len(b) > chunkBytes {
		return 0, os.ErrDeadlineExceeded
	}
	return w.ResponseRecorder.Write(b)
}

func TestLongDownloadIsPacedAndComplete(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the clock is fake
		const perSecond, size = 100, burstBytes + 100*3600
		p := New(Config{Rate: func() int64 { return perSecond }}).(*proxy)
		w, begin := &strictWriter{ResponseRecorder: httptest.NewRecorder()}, time.Now()
		p.stream(t.Context(), w, bytes.NewReader(make([]byte, size)), size)
		if took := time.Since(begin).Round(time.Second); w.Body.Len() != size || took != time.Hour {
			t.Errorf("%d bytes in %s", w.Body.Len(), took)
		}
	})
}

func FuzzHeaders(f *testing.F) {
	f.Add("bytes=5-99999999999999999999", uint32(9))
	f.Add("AWS4-HMAC-SHA256 Credential=A/19700101/r/s3/aws4_request,SignedHeaders=host;;a,Signature="+
		string(bytes.Repeat([]byte("0"), 64)), uint32(0))
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		if start, end, _ := parseRange(header, int64(size)); start < 0 || end > int64(size) {
			t.Errorf("[%d, %d)", start, end)
		}
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header = http.Header{"Authorization": {header}, "X-Amz-Date": {"19700101T000000Z"}}
		if verifySignature(r, credentials.Keys{ID: "A", Secret: "secret"}, time.Unix(0, 0)) == nil {
			t.Error("accepted")
		}
	})
}
