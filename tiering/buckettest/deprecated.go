package buckettest

import (
	"testing"

	"varve/internal/test/testminio"
	"varve/tiering"
)

// Outage is Driver.Outage for a store that stop ends, and restart brings back with its data.
//
// Deprecated: Use [Driver.Outage].
func Outage(t *testing.T, b tiering.Bucket, stop, restart func()) { outage(t, b, stop, restart) }

// Unavailable is Driver.Unavailable. open opens a bucket at endpoint.
//
// Deprecated: Use [Driver.Unavailable].
func Unavailable(t *testing.T, open func(endpoint string) error) { unavailable(t, open) }

// Served is Driver.Served. open opens BUCKET or BUCKET/PREFIX on s.
//
// Deprecated: Use [Driver.Served].
func Served(t *testing.T, s *testminio.Server, open func(bucketAndPrefix string) (tiering.Bucket, error)) {
	served(t, s, open)
}
