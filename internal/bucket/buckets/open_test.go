package buckets

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"varve/internal/bucket/objstore"
	"varve/tiering"
)

// It is not parallel, because it changes Drivers.
func TestNewDriverMustListVersions(t *testing.T) {
	objstore.Drivers["new"] = func(context.Context, *url.URL) (tiering.Bucket, error) {
		return struct{ tiering.Bucket }{}, nil
	}
	defer delete(objstore.Drivers, "new")
	for address, want := range map[string]string{"new://b": "VersionStore", "other://b": "new://"} {
		if _, err := Open(t.Context(), address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", address, err)
		}
	}
}
