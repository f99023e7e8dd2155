package buckettest

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/test/testwait"
	"varve/tiering"
)

// usEast is the region that most stores accept. Without it a driver may ask for the region first.
const usEast = "&region=us-east-1"

// Troubles tests what a driver makes of a store, or of a proxy before it, that does not do as it
// should.
func (d Driver) Troubles(t *testing.T) {
	open := func(t *testing.T, s *Store) (tiering.Bucket, error) { return d.openMock(t, s.Endpoint, usEast) }
	t.Run("a policy for one prefix", func(t *testing.T) { prefixOnly(t, open) })
	t.Run("another region", func(t *testing.T) { otherRegion(t, open) })
	t.Run("away for a moment", func(t *testing.T) { awayForAMoment(t, open) })
	t.Run("ranges are ignored", func(t *testing.T) { rangesIgnored(t, open) })
	t.Run("a clock jumps", func(t *testing.T) { clockJumps(t, open) })
}

// AllowsPrefixOnly refuses what a policy with a condition on s3:prefix refuses: a HEAD of the
// bucket. The answer has no body, and so no reason.
func AllowsPrefixOnly(r *http.Request) *Answer {
	if r.Method == http.MethodHead && strings.Trim(r.URL.Path, "/") == "varve" {
		return &Answer{Status: 403, Code: "AccessDenied", Message: "Access Denied"}
	}
	return nil
}

func prefixOnly(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	if _, err := open(t, Kind{Refuse: AllowsPrefixOnly}.Start(t)); err != nil {
		t.Error(err)
	}
}

// InAnotherRegion refuses requests that are not for eu-central-1, as Amazon's does.
func InAnotherRegion(r *http.Request) *Answer {
	if signedFor(r, "eu-central-1") {
		return nil
	}
	return &Answer{Status: 301, Code: "PermanentRedirect",
		Message: "The bucket must be addressed using the specified endpoint.", Region: "eu-central-1"}
}

func otherRegion(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	_, err := open(t, Kind{Refuse: InAnotherRegion}.Start(t))
	var answer *tiering.Refusal
	if !errors.As(err, &answer) || answer.Code != "PermanentRedirect" || answer.Region != "eu-central-1" {
		t.Errorf("the store's reason is not told: %v", err)
	}
}

// awayForAMoment: a read gets through although a proxy answers for a moment that its store is away,
// also after an outage that many reads did not survive.
func awayForAMoment(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	var until atomic.Pointer[time.Time]
	until.Store(new(time.Time))
	b, err := open(t, Kind{Refuse: func(*http.Request) *Answer {
		if time.Now().Before(*until.Load()) {
			return &Answer{Status: 502, Code: "BadGateway"}
		}
		return nil
	}}.Start(t))
	if err != nil {
		t.Fatal(err)
	}

	away := func(d time.Duration) {
		end := time.Now().Add(d)
		until.Store(&end)
	}

	s := suite{b, true}
	s.put(t, "kept", []byte("x"))

	// By default the SDK of Amazon has one budget of retries for all requests. Reads
	// that fail must not use up those of later ones.
	away(time.Hour)
	var reads sync.WaitGroup
	for range 20 {
		reads.Go(func() {
			if _, err := b.Get(t.Context(), "kept", 0, 1); !errors.Is(err, tiering.ErrUnavailable) {
				t.Errorf("a read of a store that is away: %v", err)
			}
		})
	}
	reads.Wait()

	away(500 * time.Millisecond)
	if got := s.get(t, "kept", 0, 1); string(got) != "x" {
		t.Errorf("%q", got)
	}
}

// rangesIgnored: a proxy that sends the whole object must not pass for one that damages it.
func rangesIgnored(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	b, err := open(t, Kind{Refuse: func(r *http.Request) *Answer { r.Header.Del("Range"); return nil }}.Start(t))
	if err != nil {
		t.Fatal(err)
	}

	data := []byte("0123456789")
	if err := b.Put(t.Context(), "digits", bytes.NewReader(data), options(data)); err != nil {
		t.Fatal(err)
	}

	if _, err := b.Get(t.Context(), "digits", 5, 3); !errors.Is(err, tiering.ErrRangeIgnored) {
		t.Error(err)
	}
}

// clockJumps: a store refuses what is signed 15 minutes off its own time. When the clocks part
// while a broker runs, and when they agree again, it goes on.
func clockJumps(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	var ahead atomic.Int64
	b, err := open(t, punctual(&ahead).Start(t))
	if err != nil {
		t.Fatal(err)
	}

	for _, d := range []time.Duration{time.Hour, -24 * time.Hour, 0} {
		ahead.Store(int64(d))
		atWork(t, b, d)
	}
}

// ClockOffAtStart tests that a driver finds a bucket whose clock is an hour ahead, though it does
// not know the region yet.
func (d Driver) ClockOffAtStart(t *testing.T) {
	var ahead atomic.Int64
	ahead.Store(int64(time.Hour))

	b, err := d.openMock(t, punctual(&ahead).Start(t).Endpoint, "")
	if err != nil {
		t.Fatal(err)
	}
	atWork(t, b, time.Hour)
}

// punctual is a store that takes only requests of its own time, which is ahead of this machine's.
func punctual(ahead *atomic.Int64) Kind {
	return Kind{Refuse: func(r *http.Request) *Answer {
		now := time.Now().Add(time.Duration(ahead.Load()))
		signed, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		if err == nil && now.Sub(signed).Abs() < 15*time.Minute {
			return nil
		}
		return &Answer{Status: 403, Code: "RequestTimeTooSkewed", Date: now,
			Message: "The difference between the request time and the current time is too large."}
	}}
}

// atWork puts, reads and deletes an object.
func atWork(t *testing.T, b tiering.Bucket, ahead time.Duration) {
	t.Helper()
	s := suite{b, true}
	s.put(t, "at-any-time", []byte("x"))
	if got := s.get(t, "at-any-time", 0, 1); string(got) != "x" {
		t.Errorf("the store is %s ahead: %q", ahead, got)
	}

	if err := b.Delete(t.Context(), []string{"at-any-time"}); err != nil {
		t.Errorf("the store is %s ahead: %v", ahead, err)
	}
}

// KeysAreReplaced tests that a driver goes on when somebody replaces the keys in the file of
// Amazon's tools, and the store takes only the new ones. open has the driver look at the file
// often.
func KeysAreReplaced(t *testing.T, open func(t *testing.T, s *Store) (tiering.Bucket, error)) {
	stayHere(t) // the driver may look at the file while that is empty

	path := filepath.Join(t.TempDir(), "credentials")
	write := func(key string) {
		text := "[default]\naws_access_key_id = " + key + "\naws_secret_access_key = secret-of-" + key + "\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	// A driver prefers keys in the environment to those in the file.
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "MINIO_ROOT_USER",
		"MINIO_ROOT_PASSWORD", "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)

	var valid atomic.Value
	valid.Store("FIRST")
	write("FIRST")

	b, err := open(t, Kind{Refuse: func(r *http.Request) *Answer {
		if strings.Contains(r.Header.Get("Authorization"), "Credential="+valid.Load().(string)+"/") {
			return nil
		}
		return &Answer{Status: 403, Code: "InvalidAccessKeyId",
			Message: "The AWS Access Key Id you provided does not exist in our records."}
	}}.Start(t))
	if err != nil {
		t.Fatal(err)
	}

	valid.Store("SECOND")
	write("SECOND")
	if !testwait.Poll(10*time.Second, 10*time.Millisecond, func() bool {
		err = b.Put(t.Context(), "kept", strings.NewReader("x"), options([]byte("x")))
		return err == nil
	}) {
		t.Fatalf("the new keys are not used: %v", err)
	}
}
