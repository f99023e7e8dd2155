package objstore

import (
	"context"
	"net/url"
)

// Drivers opens buckets by the scheme of their URL. Each driver's package adds itself when it is imported, so that a
// program links only the SDKs that it asks for. The map has no lock: change it only during initialization.
var Drivers = map[string]func(context.Context, *url.URL) (Bucket, error){}
