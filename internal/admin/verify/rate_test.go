package verify

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/bucket/buckets"
)

func TestALongVerifySaysHowLong(t *testing.T) {
	if got := rateNotice(2999e6); got != "" {
		t.Errorf("less than a minute: %q", got)
	}
	want := "36000.0 MB take up to 12m0s at 50 MB a second: --max-rate sets another pace\n"
	if got := rateNotice(36e9); got != want {
		t.Errorf("%q, not %q", got, want)
	}
}

// TestThePaceOfALimiter: only the first 20 kB are free. The clock is that of synctest.
func TestThePaceOfALimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := io.Copy(io.Discard, buckets.RateLimitedReader{Ctx: t.Context(),
			R: bytes.NewReader(make([]byte, 2_020_000)), Limit: newLimiter(1)})
		if took := time.Since(began).Round(time.Millisecond); err != nil || took != 2*time.Second {
			t.Errorf("2 MB take %s at 1 MB a second: %v", took, err)
		}
	})
}
