package cli

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"

	"varve/internal/broker"
	"varve/internal/buckets"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// urlOf is the URL of a mock's bucket, for whose credentials the environment is set.
func urlOf(t *testing.T, s *buckettest.Store) string {
	t.Setenv("AWS_ACCESS_KEY_ID", "x")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "x")
	return "s3://varve/p?region=" + s.Region + "&endpoint=" + url.QueryEscape("http://"+s.Endpoint)
}

// bucketCheck runs varve bucket check.
func bucketCheck(t *testing.T, url string) (said string, err error) {
	t.Helper()
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"bucket", "check", "--url", url})
	err = cmd.ExecuteContext(t.Context())
	return out.String(), err
}

// TestBucketCheck: each store that people have passes, and is left as it was.
func TestBucketCheck(t *testing.T) {
	useProcesses(t)
	for _, kind := range buckettest.Kinds {
		t.Run(kind.Name, func(t *testing.T) {
			s := kind.Start(t)
			said, err := bucketCheck(t, urlOf(t, s))
			if err != nil || strings.Count(said, " ok\n") != 4 ||
				strings.Contains(said, "versions") != (kind.Versioning != "") {
				t.Errorf("%v\n%s", err, said)
			}
			if keys := s.Keys(); len(keys) != 0 {
				t.Errorf("left: %q", keys)
			}
		})
	}
}

// TestBrokerAtB2: a store that knows no if-none-match is one that a broker can claim, not one that
// is away.
func TestBrokerAtB2(t *testing.T) {
	useProcesses(t)
	s := buckettest.B2.Start(t)
	t.Setenv("VARVE_BUCKET_URL", urlOf(t, s))
	p := startProgram(t, brokerArguments(t, t.TempDir(), testpg.URL(t))...)
	p.await(t, "ready ")
	if keys := s.Keys(); !slices.Equal(keys, []string{"p/varve-owner"}) ||
		strings.Contains(p.said(), "not reachable") {
		t.Errorf("%q\n%s", keys, p.said())
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if err := p.end(t); err != nil {
		t.Error(err)
	}
}

// TestBucketCheckOfMinIO: the real server passes, by either driver.
func TestBucketCheckOfMinIO(t *testing.T) {
	useProcesses(t)
	s := testminio.Start(t)
	s.Bucket(t, "logs")
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	for _, address := range []string{"s3://logs/p?endpoint=http://" + s.Endpoint,
		"minio://logs/p?secure=false&endpoint=" + s.Endpoint} {
		if said, err := bucketCheck(t, address); err != nil || strings.Count(said, " ok\n") != 4 {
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

// TestBucketCheckSaysWhatToDo: a failure names the cause, and the right or the setting that mends
// it.
func TestBucketCheckSaysWhatToDo(t *testing.T) {
	useProcesses(t)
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
			said, err := bucketCheck(t, urlOf(t, buckettest.Kind{Refuse: c.refuse}.Start(t)))
			if err == nil || !strings.Contains(said+err.Error(), c.want) {
				t.Errorf("%v\n%s", err, said)
			}
		})
	}
}

// TestStartSaysWhatTheBucketCannotDo: a broker starts with a bucket that refuses deletions, as it
// always did, and its log says so at once.
func TestStartSaysWhatTheBucketCannotDo(t *testing.T) {
	useProcesses(t)
	s := buckettest.Kind{Refuse: forbids(http.MethodPost)}.Start(t)
	var said bytes.Buffer
	log := slog.New(slog.NewTextHandler(&said, nil))
	address := urlOf(t, s)
	if _, err := broker.OpenSoon(t.Context(), log, func(ctx context.Context) (tiering.Bucket,
		error) {
		return buckets.Open(ctx, address)
	}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(said.String(), "level=ERROR") || !strings.Contains(said.String(), "s3:DeleteObject") {
		t.Error(said.String())
	}
}
