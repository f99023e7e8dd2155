//go:build e2e

package helm

import (
	"fmt"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
)

// TestEphemeralDisks: records outlast the switch from volumes, a scale to zero, and a rolling update.
func TestEphemeralDisks(t *testing.T) {
	testenv.All(t)
	store := testminio.Start(t)
	store.Bucket(t, "varve")
	r := newRelease(t)
	r.secrets[secretKey{"bucket", "AWS_ACCESS_KEY_ID"}] = store.AccessKey
	r.secrets[secretKey{"bucket", "AWS_SECRET_ACCESS_KEY"}] = store.SecretKey
	r.values = []string{required, secure, fmt.Sprintf(`bucket: {existingSecret: bucket, url: %q}`,
		"s3://varve?region=us-east-1&path-style=true&endpoint=http://"+store.Endpoint)}
	serve := func(values string) {
		r.upgrade(values)
		r.awaitPods(3)
		r.writeAndRead("kafka")
	}
	stop := func() {
		r.upgrade(`replicas: 0`)
		r.await("all pods have gone", func() bool { return r.sync() == 0 })
	}

	serve(`replicas: 3`)
	r.refuse("cannot change storage.ephemeral", ephemeral)
	stop()
	r.do("DELETE", statefulSet, "", new(any))
	serve("replicas: 3\n" + ephemeral)
	stop()
	serve(`replicas: 3`)
	serve(`storage: {size: 1Gi}`)
	r.expectBrokers(12)
}
