package buckets

import (
	"context"
	"errors"
	"net/url"
	"path"
	"strings"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
)

// WithEndpoint adds to a bucket's URL the endpoint that its driver takes from a profile or from the environment. It
// returns any other URL as it is, also one that cannot be opened. It asks no store.
func WithEndpoint(ctx context.Context, text string) string {
	u, err := ParseURL(text)
	if err != nil || u.Query().Get("endpoint") != "" || objstore.Endpoints[u.Scheme] == nil {
		return text
	}
	endpoint, err := objstore.Endpoints[u.Scheme](ctx, u)
	if err != nil || endpoint == "" {
		return text
	}

	// Postgres and messages get the result, so it must not have a password.
	if parsed, err := url.Parse(endpoint); err != nil || parsed.User != nil {
		return text
	}

	query := u.Query()
	query.Set("endpoint", endpoint)
	u.RawQuery = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(query.Encode()) // people read it
	return u.String()
}

// LiesIn reports whether the place of inner, which has the URL innerURL, is that of outer or below it. It writes an
// object to find out, because one store can have several endpoints, and one directory several mount points.
func LiesIn(ctx context.Context, inner objstore.Bucket, innerURL string, outer objstore.Bucket) (is bool, err error) {
	u, err := ParseURL(innerURL)
	if err != nil {
		return false, err
	}
	probe := CheckPrefix + uuid.NewString()
	if err := PutAndCompare(ctx, inner, probe, nil, false); err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, inner.Delete(ctx, []string{probe})) }()

	names := strings.Split(strings.Trim(u.Path, "/"), "/")
	for i := range len(names) + 1 {
		// Any error but an outage says that outer can have no such key.
		found, err := has(ctx, outer, path.Join(path.Join(names[i:]...), probe))
		if found || errors.Is(err, objstore.ErrUnavailable) {
			return found, err
		}
	}
	return false, nil
}
