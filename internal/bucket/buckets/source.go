package buckets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/tiering"
)

// SourceSetting names the bucket from which a clone reads the segments that it has not written itself.
const SourceSetting = "varve.bucket.source.url"

// A sourceError is an error about varve.bucket.url that is one about SourceSetting.
type sourceError struct{ error }

func (e sourceError) Error() string {
	return strings.ReplaceAll(e.error.Error(), "varve.bucket.url", SourceSetting)
}

func (e sourceError) Unwrap() error { return e.error }

// CheckApart returns an error if source is no URL of a bucket, or if one of both places lies in the other.
func CheckApart(own, source string) error {
	to, err := ParseURL(own)
	if err != nil {
		return err
	}
	from, err := ParseURL(source)
	if err != nil {
		return sourceError{err}
	}
	if a, b := placeOf(to), placeOf(from); strings.HasPrefix(a, b) || strings.HasPrefix(b, a) {
		return fmt.Errorf("varve.bucket.url and %s overlap: give the clone another bucket, or a prefix beside that of "+
			"its source", SourceSetting)
	}
	return nil
}

// placeOf returns what the keys of a bucket begin with, whatever the driver and the credentials are.
func placeOf(u *url.URL) string {
	prefix := path.Clean("/" + u.Path)
	if u.Scheme == "file" {
		prefix = resolve(prefix)
	}
	endpoint := strings.TrimPrefix(strings.TrimPrefix(u.Query().Get("endpoint"), "http://"), "https://")
	if u.Scheme == "gs" {
		endpoint = cmp.Or(endpoint, "storage.googleapis.com")
	}
	endpoint = cmp.Or(u.Query().Get("account"), endpoint)
	return strings.TrimSuffix(endpoint, "/") + " " + u.Host + strings.TrimSuffix(prefix, "/") + "/"
}

// resolve follows the symbolic links in a path, whose end need not exist.
func resolve(dir string) string {
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return target
	}
	if parent := filepath.Dir(dir); parent != dir {
		return filepath.Join(resolve(parent), filepath.Base(dir))
	}
	return dir
}

// CheckSource returns an error unless b, from OpenCluster, has the bucket of cluster clonedFrom as its
// source, or none for uuid.Nil. A clone without its source would take its history for lost.
func CheckSource(ctx context.Context, b tiering.Bucket, clonedFrom uuid.UUID) error {
	source := bucket.Of(b).Source()
	switch {
	case source == nil && clonedFrom == uuid.Nil:
		return nil
	case source == nil:
		return fmt.Errorf("this cluster is a clone of cluster %s: set %s to the bucket of that one", clonedFrom,
			SourceSetting)
	case clonedFrom == uuid.Nil:
		return fmt.Errorf("%s is set, but this cluster is no clone: remove it, or make a clone in an empty database "+
			"with `varve restore --clone`", SourceSetting)
	}

	is, err := BelongsTo(ctx, source, clonedFrom)
	if err == nil && !is {
		err = fmt.Errorf("%s is not the bucket of cluster %s, of which this one is a clone (see its object %s): "+
			"correct it", SourceSetting, clonedFrom, tiering.OwnerKey)
	}
	return err
}

// BelongsTo reports whether a bucket is that of a cluster, whether or not that was restored since.
func BelongsTo(ctx context.Context, b tiering.Bucket, cluster uuid.UUID) (bool, error) {
	err := CheckClaim(ctx, b, tiering.Owner{Cluster: cluster})
	if other, claimed := errors.AsType[*tiering.OwnerError](err); claimed {
		return strings.HasPrefix(other.Owner, cluster.String()), nil
	}
	if errors.Is(err, tiering.ErrElsewhere) {
		return false, nil
	}
	return err == nil, err
}
