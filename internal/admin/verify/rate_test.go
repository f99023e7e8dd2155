package verify

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/buckets"
)

// TestTheRateOfVerify: a store on this machine is read slowly, under each name that it may have.
func TestTheRateOfVerify(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", "")
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	paces := map[string]int{
		"file:///var/lib/varve/bucket":               LocalRate,
		"minio://varve?endpoint=127.0.0.1:9000":      LocalRate,
		"s3://varve?endpoint=http://localhost:9000":  LocalRate,
		"s3://varve?endpoint=https://[::1]:9000":     LocalRate,
		"s3://varve?endpoint=https://203.0.113.7:90": UsualRate,
		"s3://varve?region=eu-central-1":             UsualRate,
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		paces["minio://varve?endpoint="+net.JoinHostPort(a.(*net.IPNet).IP.String(), "9000")] = LocalRate
	}

	for text, want := range paces {
		bucket, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := defaultRate(t.Context(), bucket); got != want {
			t.Errorf("%s is read at %d MB a second, not at %d", text, got, want)
		}
	}

	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:9000")
	if got := defaultRate(t.Context(), &url.URL{Scheme: "s3", Host: "varve"}); got != LocalRate {
		t.Errorf("the endpoint of the environment is read at %d MB a second", got)
	}
}

func TestALongVerifySaysHowLong(t *testing.T) {
	if got := rateNotice(119e6, LocalRate); got != "" {
		t.Errorf("less than a minute: %q", got)
	}
	want := "36000.0 MB take up to 12m0s at 50 MB a second: --max-rate sets another pace\n"
	if got := rateNotice(36e9, UsualRate); got != want {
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
