//go:build e2e

package stores

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
	"varve/tiering/buckettest"
	_ "varve/tiering/minio" // registers minio://
	_ "varve/tiering/s3"    // registers s3://
)

// unconditional tells the driver suite that a store ignores If-None-Match.
type unconditional struct{ *bucket.Handle }

func (unconditional) IgnoresConditions() {}

// unconditionalParts does so for multipart uploads. Varve needs the condition only for the small owner object.
type unconditionalParts struct{ *bucket.Handle }

func (unconditionalParts) IgnoresConditionsOnParts() {}

// byDirectory tells it that a store lists a/b before a-b.
type byDirectory struct{ *bucket.Handle }

func (byDirectory) ListsByDirectory() {}

func TestRealStores(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "GK"+strings.Repeat("1", 24)) // Garage prescribes the form
	t.Setenv("AWS_SECRET_ACCESS_KEY", strings.Repeat("a", 64))
	for _, store := range []string{"seaweedfs", "garage", "ceph"} {
		t.Run(store, func(t *testing.T) {
			endpoint := startStore(t, store)
			client := must(minio.New(endpoint.Host,
				&minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1"}))
			testcluster.Eventually(t, time.Minute,
				func() error { return client.MakeBucket(t.Context(), "varve", minio.MakeBucketOptions{}) })

			address := "s3://varve/p?region=us-east-1&endpoint=" + endpoint.String()
			var b objstore.Bucket = must(buckets.Open(t.Context(), address))
			switch store {
			case "garage":
				b = unconditional{bucket.Of(b)}
			case "ceph":
				b = unconditionalParts{bucket.Of(b)}
			case "seaweedfs":
				b = byDirectory{bucket.Of(b)}
			}
			buckettest.Run(t, b)
			checkCluster(t, address)
		})
	}
}

// withCredentials passes the variables that the tests set on to the brokers.
func withCredentials(t *testing.T) testcluster.ClusterOption {
	var env []string
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AZURE_STORAGE_KEY",
		"GOOGLE_APPLICATION_CREDENTIALS", "GCE_METADATA_HOST"} {
		env = append(env, name+"="+os.Getenv(name))
	}
	return testcluster.Processes(testcluster.Binary(t), env...)
}

// checkCluster runs the demo, an erasure, a move and a restore beside the prefix p of a bucket.
func checkCluster(t *testing.T, address string) {
	t.Run("cluster", func(t *testing.T) {
		address := strings.Replace(address, "/p?", "/cluster?", 1)
		c := cluster{testcluster.New(t, withCredentials(t), testcluster.Set("varve.bucket.url", address),
			testcluster.Set("varve.console.local.enable", "true"), testcluster.Set("varve.backup.interval.ms", "5000")),
			t}
		c.varve("bucket check CONFIG")

		c.varve("topic create customers")
		produce := c.command("topic produce customers -z none -k " + erased)
		produce.Stdin = strings.NewReader("a value\n")
		must(0, produce.Run())
		testwait.Until(t, time.Minute, "the key in the bucket", func() bool { return len(having(t, address)) > 0 })
		c.varve("topic erase customers CONFIG --key " + erased)
		if keys := having(t, address); len(keys) > 0 {
			t.Errorf("the erasure has left %q", keys)
		}

		c.varve("demo --table --http " + c.Broker(1).HTTP)
		read := func() []string {
			return slices.Sorted(strings.Lines(c.varve(`topic consume flights -o :end -f %p,%o,%k,%v\n`)))
		}
		before := read()
		address = strings.Replace(address, "/cluster?", "/moved?", 1)
		c.varve("tier move CONFIG " + address)
		c.restore(address)
		if after := read(); len(before) != 336_776 || !slices.Equal(before, after) {
			t.Errorf("%d records before the restore, and %d or others after it", len(before), len(after))
		}
		c.varve("tier verify CONFIG")
	})
}
