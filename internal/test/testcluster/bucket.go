package testcluster

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// blockSuffix, after a bucket's directory, names the file that exists while its tails are blocked.
// Brokers in other processes see a file, too.
const blockSuffix = ".tails-blocked"

// BucketDir keeps the bucket in a directory, such as another cluster's.
func BucketDir(dir string) ClusterOption {
	return Set(bucketSetting, (&url.URL{Scheme: "file", Path: filepath.ToSlash(dir)}).String())
}

// MockBucket keeps the bucket below the prefix "p" in an S3 mock from buckettest.Kind.NewStore,
// which offers versioning and faults. The test process gets made-up AWS credentials.
func MockBucket(store http.Handler) ClusterOption { return func(c *clusterConfig) { c.mock = store } }

// BucketURL is the brokers' varve.bucket.url.
func (c *Cluster) BucketURL() string { return c.cfg.all[bucketSetting] }

// BucketDir is the bucket's directory; empty if it is not in one.
func (c *Cluster) BucketDir() string {
	if u, err := url.Parse(c.BucketURL()); err == nil && u.Scheme == "file" {
		return u.Path
	}
	return ""
}

func (c *Cluster) setUpBucket(t testing.TB) {
	t.Helper()
	dir, mock := filepath.Join(c.Dir, "bucket"), c.cfg.mock
	if mock == nil {
		if _, set := c.cfg.all[bucketSetting]; !set {
			BucketDir(dir)(&c.cfg)
		}
		return
	}

	// Without credentials, the SDK would ask the machine's cloud for some.
	check(t, os.Setenv("AWS_EC2_METADATA_DISABLED", "true"))
	check(t, os.Setenv("AWS_ACCESS_KEY_ID", "key-of-the-mocks"))
	check(t, os.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-the-mocks"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && IsBlocked(dir, strings.TrimPrefix(r.URL.Path, "/varve/p/")) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		mock.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	c.cfg.all[bucketSetting] = "s3://varve/p?region=us-east-1&endpoint=" + server.URL
}

// BlockTails makes uploads of tail objects fail until UnblockTails, so records that are written from
// now on reach the bucket only in segments. Earlier ones may or may not have been shipped. It needs
// MockBucket, or a directory and brokers whose binary includes package inprocess.
func (c *Cluster) BlockTails(t testing.TB) {
	t.Helper()
	isTestBinary := c.cfg.launch != nil || c.cfg.program != "" && !c.cfg.released
	if c.cfg.mock == nil && (c.BucketDir() == "" || !isTestBinary) {
		t.Fatal("testcluster: BlockTails needs MockBucket, or inprocess.Run with a bucket in a directory")
	}
	check(t, os.WriteFile(c.blockFile(), nil, 0o600))
	t.Cleanup(func() { c.UnblockTails(t) }) // a stopping broker waits for its last tail object
}

// UnblockTails undoes BlockTails.
func (c *Cluster) UnblockTails(t testing.TB) {
	t.Helper()
	check(t, os.RemoveAll(c.blockFile()))
}

func (c *Cluster) blockFile() string {
	return cmp.Or(c.BucketDir(), filepath.Join(c.Dir, "bucket")) + blockSuffix
}

// IsBlocked reports whether an upload to the bucket in dir has to fail because of BlockTails.
func IsBlocked(dir, key string) bool {
	if !strings.HasPrefix(key, "tail/") {
		return false
	}
	_, err := os.Stat(dir + blockSuffix)
	return err == nil
}
