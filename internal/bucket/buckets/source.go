package buckets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/google/uuid"

	"varve/tiering"
	"varve/tiering/file"
)

// SourceSetting names the bucket from which a clone reads the segments that it has not written itself.
const SourceSetting = "varve.bucket.source.url"

// OpenCluster opens the bucket of varve.bucket.url. With a source, which is SourceSetting, the result
// reads the segments that it lacks from there.
func OpenCluster(ctx context.Context, own, source string) (tiering.Bucket, error) {
	if source == "" {
		return Open(ctx, own)
	}
	if err := CheckApart(own, source); err != nil {
		return nil, err
	}
	from, err := openSource(ctx, source)
	if err != nil {
		return nil, sourceError{err}
	}
	to, err := Open(ctx, own)
	if err != nil {
		return nil, err
	}

	b := overlay{to, readOnly{from}}
	if versions, keeps := to.(tiering.VersionStore); keeps {
		return versionedOverlay{b, versions}, nil
	}
	return b, nil
}

func openSource(ctx context.Context, text string) (tiering.Bucket, error) {
	if u, err := ParseURL(text); err == nil && u.Scheme == "file" { // Open would make and clean a directory
		b, err := file.OpenExisting(ctx, u)
		if err != nil {
			return nil, fmt.Errorf("varve.bucket.url: %w", err)
		}
		return b, nil
	}
	return Open(ctx, text)
}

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

// SourceOf returns the source of a bucket from OpenCluster, which refuses writes. nil: it has none.
func SourceOf(b tiering.Bucket) tiering.Bucket {
	if o, is := b.(interface{ Source() tiering.Bucket }); is {
		return o.Source()
	}
	return nil
}

// CheckSource returns an error unless b, from OpenCluster, has the bucket of cluster clonedFrom as its
// source, or none for uuid.Nil. A clone without its source would take its history for lost.
func CheckSource(ctx context.Context, b tiering.Bucket, clonedFrom uuid.UUID) error {
	source := SourceOf(b)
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

var errReadOnly = errors.New("a clone only reads the bucket of its source")

// readOnly is a bucket that passes no write on, whatever its credentials allow.
type readOnly struct{ tiering.Bucket }

func (readOnly) Put(_ context.Context, key string, _ io.ReaderAt, _ tiering.PutOptions) error {
	return &tiering.ObjectError{Op: "put", Key: key, Err: errReadOnly}
}

func (readOnly) Delete(context.Context, []string) error {
	return &tiering.ObjectError{Op: "delete", Err: errReadOnly}
}

// An overlay is the bucket of a clone. It reads a segment that it lacks from source. No key of a segment
// is used twice, so it does not matter which of both has the object.
//
// It lists only its own objects: what source uploads later, its backups and its owner are not the clone's.
type overlay struct {
	tiering.Bucket
	source tiering.Bucket
}

func (o overlay) Source() tiering.Bucket { return o.source }

// isInSource reports whether source is to be asked for key after the clone's own place has returned err.
func isInSource(key string, err error) bool {
	if !errors.Is(err, tiering.ErrNotFound) {
		return false
	}
	_, _, isSegment := tiering.ParseKey(key)
	return isSegment
}

func (o overlay) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := o.Bucket.Get(ctx, key, offset, length)
	if isInSource(key, err) {
		return o.source.Get(ctx, key, offset, length)
	}
	return body, err
}

func (o overlay) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	info, err := o.Bucket.Stat(ctx, key)
	if isInSource(key, err) {
		return o.source.Stat(ctx, key)
	}
	return info, err
}

// KeepsVersions implements tiering.Versioned, for the clone's own place.
func (o overlay) KeepsVersions(ctx context.Context) (bool, error) {
	return KeepsVersions(ctx, o.Bucket), nil
}

// A versionedOverlay also has the versions in the clone's own place.
type versionedOverlay struct {
	overlay
	tiering.VersionStore
}
