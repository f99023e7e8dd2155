package tiering

import (
	"context"
	"io"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/bucket"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
)

// ErrNotFound says that a key does not exist.
var ErrNotFound = objstore.ErrNotFound

// ErrExists says that a put with if-none-match found an object.
var ErrExists = objstore.ErrExists

// ErrChecksum says that bytes do not have the checksum that was given for them.
var ErrChecksum = objstore.ErrChecksum

// ErrUnavailable says that the store, or a proxy before it, cannot answer now.
var ErrUnavailable = objstore.ErrUnavailable

// ErrUnsupported says that the store never does what was asked.
var ErrUnsupported = objstore.ErrUnsupported

// ErrNoCredentials says that a driver has found no credentials.
var ErrNoCredentials = objstore.ErrNoCredentials

// ErrRangeIgnored says that other bytes came than those that were asked for.
var ErrRangeIgnored = objstore.ErrRangeIgnored

// StatusError returns what an HTTP status says of a store.
func StatusError(status int) error { return objstore.StatusError(status) }

// A Refusal is a store's answer to a request that it did not do.
type Refusal = objstore.Refusal

// An ObjectError says which operation failed on which object.
type ObjectError = objstore.ObjectError

// ObjectInfo is what the store says of an object.
type ObjectInfo = objstore.ObjectInfo

// PutOptions of one object.
type PutOptions = objstore.PutOptions

// Lively wraps the body of an answer so that a read fails if the store sends nothing for limit.
func Lively(body io.ReadCloser, limit time.Duration, end context.CancelFunc) io.ReadCloser {
	return objstore.Lively(body, limit, end)
}

// Place is a bucket's URL without what may be secret.
func Place(u *url.URL) string { return objstore.Place(u) }

// CheckURL refuses parameters of a bucket's URL other than known, without showing their values, for
// some products take credentials there.
func CheckURL(u *url.URL, known ...string) error { return objstore.CheckURL(u, known...) }

// NoCredentialsInURL says where credentials go instead.
const NoCredentialsInURL = objstore.NoCredentialsInURL

// Bucket is an object store.
type Bucket = objstore.Bucket

// Versioned is what a Bucket also is if its store may keep versions of what is deleted.
type Versioned = objstore.Versioned

// Copier is what a Bucket also is if its store can copy objects of up to 2 GiB by itself.
type Copier = objstore.Copier

// OwnerKey is the object that names the cluster which may write in a bucket's prefix.
const OwnerKey = objstore.OwnerKey

// An Owner is who may write in a bucket's prefix.
type Owner = objstore.Owner

// An OwnerError says that the bucket belongs to another cluster.
type OwnerError = objstore.OwnerError

// TakeOver makes owner the bucket's owner, in place of any earlier one.
func TakeOver(ctx context.Context, b Bucket, owner Owner) error {
	return objstore.TakeOver(ctx, b, owner)
}

// ErrElsewhere says that no cluster has claimed a place, and that this cluster has claimed another
// one.
var ErrElsewhere = objstore.ErrElsewhere

// Claim makes owner the owner of the bucket's prefix, or checks that it is.
func Claim(ctx context.Context, b Bucket, owner Owner,
	choose func(context.Context) (chosen, claimed bool, err error)) error {
	return objstore.Claim(ctx, b, owner, choose)
}

// Counted returns b with metrics of its requests by operation.
func Counted(b Bucket, reg prometheus.Registerer) Bucket {
	return bucket.Of(b).Metered(reg, func(string, cost.Requests) {})
}

// EachPart is for drivers that put large objects in parts, one after another.
func EachPart(body io.ReaderAt, o PutOptions, partBytes int64,
	send func(number int, part *io.SectionReader, crc uint32) error) error {
	o.Concurrency = 1
	_, err := objstore.SendParts(context.Background(), body, o, partBytes,
		func(_ context.Context, number int, part *io.SectionReader, crc uint32) (struct{}, error) {
			return struct{}{}, send(number, part, crc)
		})
	return err
}

// EncodeCRC32C is how S3 writes a checksum.
func EncodeCRC32C(crc uint32) string { return objstore.EncodeCRC32C(crc) }

// ContentMD5 returns the Content-MD5 of data, which then stands at its beginning again.
func ContentMD5(data *io.SectionReader, crc uint32) (string, error) {
	return objstore.ContentMD5(data, crc)
}

// WholeCRC32C reads the checksum that a store gives for an object, in base64, with the object's
// ETag.
func WholeCRC32C(text, etag string, large, fullObject bool) *uint32 {
	return objstore.WholeCRC32C(text, etag, large, fullObject)
}

// Sums remembers which checksums an S3 store takes with what it is sent.
type Sums = objstore.Sums

// An ObjectVersion is one version of an object.
type ObjectVersion = objstore.ObjectVersion

// ErrNoVersionIDs says that a store lists versions in a format of its own, as Google's does.
var ErrNoVersionIDs = objstore.ErrNoVersionIDs

// VersionStore is what a Bucket also is if its store may keep deleted objects as noncurrent
// versions.
type VersionStore = objstore.VersionStore

// Versions is store.ListVersions, but returns none if the bucket has no versioning.
func Versions(ctx context.Context, store VersionStore, prefix string) ([]ObjectVersion, error) {
	return objstore.Versions(ctx, store, prefix)
}

// Encryption is the server-side encryption of an object.
type Encryption = objstore.Encryption
