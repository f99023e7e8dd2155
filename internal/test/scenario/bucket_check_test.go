package scenario

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/tiering/buckettest"
)

// urlOf is the URL of a mock's bucket.
func urlOf(s *buckettest.Store) string {
	return "s3://varve/p?region=" + s.Region + "&endpoint=" + url.QueryEscape("http://"+s.Endpoint)
}

// TestBucketCheck: each store that people have passes, and is left as it was. One that ignores or rejects
// if-none-match gets a warning.
func TestBucketCheck(t *testing.T) {
	t.Parallel()
	for _, kind := range buckettest.Kinds {
		t.Run(kind.Name, func(t *testing.T) {
			s := kind.Start(t)
			said, err := runVarve(t, "bucket", "check", "--url", urlOf(s))
			if err != nil || strings.Count(said, " ok\n") != 5 || strings.Contains(said, "varve topic erase") ||
				strings.Contains(said, "warning") == kind.Conditions ||
				strings.Contains(said, "cannot fence a broker") == kind.Conditions ||
				strings.Contains(said, "versions") != (kind.Versioning != "") {
				t.Errorf("%v\n%s", err, said)
			}
			if keys := s.Keys(); len(keys) != 0 {
				t.Errorf("left: %q", keys)
			}
		})
	}
}

// TestBucketCheckOfVersions: the check names the permission that an erasure would lack.
func TestBucketCheckOfVersions(t *testing.T) {
	t.Parallel()
	for want, refuse := range map[string]func(*http.Request) *buckettest.Answer{
		"s3:ListBucketVersions":  buckettest.Forbids("versions"),
		"s3:GetObjectVersion":    forbidsVersions(http.MethodGet),
		"s3:DeleteObjectVersion": forbidsVersions(http.MethodDelete),
	} {
		s := buckettest.Kind{Versioning: "Enabled", Refuse: refuse}.Start(t)
		said, err := runVarve(t, "bucket", "check", "--url", urlOf(s))
		if err != nil || !strings.Contains(said, "warning: varve topic erase") || !strings.Contains(said, want) {
			t.Errorf("%v, want %s in\n%s", err, want, said)
		}
	}
}

// TestBrokerAtB2: a store that knows no if-none-match is one that a broker can claim, not one that
// is away.
func TestBrokerAtB2(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := buckettest.B2.Start(t)
	p, _, _ := startBroker(t, map[string]string{"varve.bucket.url": urlOf(s)})
	if keys := s.Keys(); !slices.Contains(keys, "p/varve-owner") ||
		strings.Contains(p.Said(), "not reachable") {
		t.Errorf("%q\n%s", keys, p.Said())
	}
	p.Stop(t)
}

// TestBucketCheckOfMinIO: the real server passes, by either driver.
func TestBucketCheckOfMinIO(t *testing.T) {
	testenv.All(t)
	s := testminio.Start(t)
	s.Bucket(t, "logs")
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	for _, address := range []string{"s3://logs/p?endpoint=http://" + s.Endpoint,
		"minio://logs/p?secure=false&endpoint=" + s.Endpoint} {
		if said, err := runVarve(t, "bucket", "check", "--url", address); err != nil ||
			strings.Count(said, " ok\n") != 5 {
			t.Errorf("%s: %v\n%s", address, err, said)
		}
	}
}

func forbids(method string) func(*http.Request) *buckettest.Answer {
	return func(r *http.Request) *buckettest.Answer {
		if r.Method == method && (method != http.MethodPost || r.URL.Query().Has("delete")) {
			return &buckettest.Answer{Status: 403, Code: "AccessDenied", Message: "Access Denied"}
		}
		return nil
	}
}

// TestBucketCheckSaysWhatToDo: a failure names the cause, and the permission or the setting that
// fixes it.
func TestBucketCheckSaysWhatToDo(t *testing.T) {
	t.Parallel()
	answers := func(status int, code string) func(*http.Request) *buckettest.Answer {
		return func(*http.Request) *buckettest.Answer {
			return &buckettest.Answer{Status: status, Code: code, Message: "No."}
		}
	}
	for _, c := range []struct {
		name   string
		refuse func(*http.Request) *buckettest.Answer
		want   string
	}{
		{"no right to put", forbids(http.MethodPut), "s3:PutObject"},
		{"no right to delete", forbids(http.MethodPost), "s3:DeleteObject"},
		{"region", buckettest.InAnotherRegion, "region=eu-central-1"},
		{"key", answers(403, "InvalidAccessKeyId"), "AWS_ACCESS_KEY_ID"},
		{"secret", answers(403, "SignatureDoesNotMatch"), "AWS_SECRET_ACCESS_KEY"},
		{"clock", answers(403, "RequestTimeTooSkewed"), "clock"},
	} {
		t.Run(c.name, func(t *testing.T) {
			mustRefuse(t, c.want, "bucket", "check", "--url", urlOf(buckettest.Kind{Refuse: c.refuse}.Start(t)))
		})
	}
}

// TestStartSaysWhatTheBucketCannotDo: a broker starts with a bucket that refuses deletions, as it
// always did, and its log says so at once.
func TestStartSaysWhatTheBucketCannotDo(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := buckettest.Kind{Refuse: forbids(http.MethodPost)}.Start(t)
	p, _, _ := startBroker(t, map[string]string{"varve.bucket.url": urlOf(s)})
	if !regexp.MustCompile(`"level":"ERROR".*s3:DeleteObject`).MatchString(p.Said()) {
		t.Error(p.Said())
	}
}
