package buckets

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/probe"
	"varve/tiering"
)

// checkTimeout is how long a broker that starts waits for the check of its bucket, which takes
// about ten requests.
const checkTimeout = 3 * time.Second

// CheckPrefix is what the keys of the objects begin with that check a bucket.
const CheckPrefix = probe.Prefix

// A CheckStep is one thing that Varve does with a bucket, and why the bucket did not do it.
type CheckStep struct {
	What string
	Err  error
}

// ErrNotGone says that a store still has an object that was deleted.
var ErrNotGone = errors.New("the object is still there")

// Check does with small objects of its own all that Varve does with a bucket, and returns the steps that it took. It
// deletes them again.
func Check(ctx context.Context, b tiering.Bucket) []CheckStep {
	steps := checkObjects(ctx, b)
	if slices.ContainsFunc(steps, func(s CheckStep) bool { return s.Err != nil }) {
		return steps
	}
	return append(steps, CheckStep{"list objects in order", CheckListing(ctx, b)})
}

// checkObjects is Check without listings. It puts one object whole, and another in parts, as Varve puts segments above
// 64 MiB.
func checkObjects(ctx context.Context, b tiering.Bucket) []CheckStep {
	data := []byte("varve looks whether it can use this bucket")
	whole := CheckPrefix + uuid.NewString()
	parts := CheckPrefix + uuid.NewString()

	steps := []CheckStep{{"put an object", PutAndCompare(ctx, b, whole, data, false)}}
	if steps[0].Err == nil {
		steps = append(steps, CheckStep{"read a part of it", readPart(ctx, b, whole, data)})
	}

	// Stores take parts by other requests than whole objects. So one can work while the other
	// fails.
	steps = append(steps, CheckStep{"put an object in parts", PutAndCompare(ctx, b, parts, data, true)},
		CheckStep{"delete objects", remove(ctx, b, whole, parts)})

	// If ctx ended before the last step, the objects may still be there. They get a second chance
	// to be deleted.
	if ctx.Err() != nil {
		_ = deleteProbes(ctx, b, []string{whole, parts})
	}
	return steps
}

// deleteProbes gets another second if ctx has ended.
func deleteProbes(ctx context.Context, b tiering.Bucket, keys []string) error {
	if ctx.Err() == nil {
		return b.Delete(ctx, keys)
	}

	tidying, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return b.Delete(tidying, keys)
}

func putProbe(ctx context.Context, b tiering.Bucket, key string, data []byte, inParts bool) error {
	sum := crc32.Checksum(data, objstore.Castagnoli)
	return b.Put(ctx, key, bytes.NewReader(data), tiering.PutOptions{Size: int64(len(data)), CRC32C: sum,
		InParts: inParts})
}

// PutAndCompare puts an object, and returns an error if the store does not say that it holds these
// bytes.
func PutAndCompare(ctx context.Context, b tiering.Bucket, key string, data []byte, inParts bool) error {
	err := putProbe(ctx, b, key, data, inParts)
	if err != nil {
		return err
	}

	// Not every store tells the checksum of what it holds.
	sum := crc32.Checksum(data, objstore.Castagnoli)
	info, err := b.Stat(ctx, key)
	if err == nil && (info.Size != int64(len(data)) || info.CRC32C != nil && *info.CRC32C != sum) {
		err = fmt.Errorf("%s: %w: the store holds %d bytes of %d", key, tiering.ErrChecksum, info.Size, len(data))
	}
	return err
}

// readPart reads some bytes from the middle of the object, and compares them.
func readPart(ctx context.Context, b tiering.Bucket, key string, data []byte) error {
	const from, length = 6, 5
	body, err := b.Get(ctx, key, from, length)
	if err != nil {
		return err
	}
	defer body.Close()

	got, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(got, data[from:from+length]) {
		err = fmt.Errorf("%s: bytes %d to %d came back as %q", key, from, from+length, got)
	}
	return err
}

// remove deletes objects and looks whether they are gone.
func remove(ctx context.Context, b tiering.Bucket, keys ...string) error {
	if err := b.Delete(ctx, keys); err != nil {
		return err
	}

	for _, key := range keys {
		switch _, err := b.Stat(ctx, key); {
		case err == nil:
			return fmt.Errorf("%s: %w", key, ErrNotGone)
		case !errors.Is(err, tiering.ErrNotFound):
			return err
		}
	}
	return nil
}

// VersionsStay tells the operator what it means that a bucket keeps versions.
const VersionsStay = "the bucket keeps versions: what Varve deletes stays there and is paid for, unless a lifecycle " +
	"rule ends noncurrent versions"

// KeepsVersions returns true if b is known to keep versions of deleted objects. It returns false if
// the credentials lack the permission to ask that, which Varve does not need otherwise.
func KeepsVersions(ctx context.Context, b tiering.Bucket) bool {
	kept, err := bucket.Of(b).KeepsVersions(ctx)
	return err == nil && kept
}

// CheckVersions returns an error if an erasure could not delete old versions in b, or could not
// tell that there are none. It tries that with a small object of its own.
func CheckVersions(ctx context.Context, b tiering.Bucket) error {
	store := bucket.Of(b)
	if ok, err := store.SupportsVersions(ctx); !ok {
		return err
	}
	key := CheckPrefix + uuid.NewString()
	if err := errors.Join(PutAndCompare(ctx, b, key, []byte(key), false), remove(ctx, b, key)); err != nil {
		return err
	}
	versions, err := tiering.Versions(ctx, store, key)
	if err != nil || len(versions) == 0 {
		return err
	}

	body, unread := store.GetVersion(ctx, key, versions[0].ID)
	if unread == nil {
		_ = body.Close()
	}
	return cmp.Or(store.DeleteVersion(ctx, key, versions[0].ID), unread)
}

// CannotFence tells the operator what it means that a store replaces objects in spite of if-none-match.
const CannotFence = "the store ignores if-none-match, so it cannot fence a broker: after a crash, partitions without " +
	"another in-sync replica wait for its disk, or for an unclean election (docs/replication.md)"

// CanFence reports whether b can keep a replaced leader from acknowledging. It tries that with a small object of its
// own.
func CanFence(ctx context.Context, b tiering.Bucket) (bool, error) {
	key := CheckPrefix + uuid.NewString()
	ok, err := fence.RefusesOverwrite(ctx, b, key)
	return ok, errors.Join(err, b.Delete(ctx, []string{key}))
}

// Report checks the bucket and logs each step that fails. The broker goes on all the same: it
// serves what it has, and somebody may fix the bucket meanwhile.
func Report(ctx context.Context, log *slog.Logger, b tiering.Bucket) {
	checking, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	for _, step := range checkObjects(checking, b) {
		// A store that is slow or busy has not shown that it cannot do the step.
		if checking.Err() != nil || errors.Is(step.Err, tiering.ErrUnavailable) {
			log.Warn("check of the bucket not finished: the object store is too slow or busy",
				"hint", "run varve bucket check")
			return
		}
		if step.Err != nil {
			log.Error("the bucket does not do what Varve needs", "step", step.What, "error", Explain(step.Err))
		}
	}

	if KeepsVersions(checking, b) {
		log.Info(VersionsStay)
	}
}

// A remedy says what to do when a store responds with one of some error codes.
type remedy struct {
	codes []string
	do    string
}

var remedies = []remedy{
	{[]string{"InvalidAccessKeyId"}, "the store does not know the access key: correct AWS_ACCESS_KEY_ID, or where " +
		"else the credentials come from"},
	{[]string{"SignatureDoesNotMatch"}, "correct AWS_SECRET_ACCESS_KEY, or where else the credentials come from; if " +
		"that is right, a proxy changes the requests"},
	{[]string{"RequestTimeTooSkewed"}, "set this machine's clock"},
	{[]string{"ExpiredToken", "InvalidToken"}, "renew the credentials"},
	{[]string{"KMS.NotFoundException", "KMS.DisabledException", "KMS.KMSInvalidStateException"},
		"enable the KMS key, or correct sse-kms-key-id in varve.bucket.url"},
	{[]string{"NoSuchBucket", "ContainerNotFound", "notFound"}, "make the bucket, or correct varve.bucket.url"},
	{[]string{"AuthenticationFailed", "InvalidAuthenticationInfo"},
		"correct AZURE_STORAGE_KEY or the identity's tenant, and check this machine's clock"},
	{[]string{"AuthorizationPermissionMismatch", "AuthorizationFailure"},
		"the identity needs the role Storage Blob Data Owner, and the account's firewall must admit this machine"},
	{[]string{"forbidden"}, "the identity needs the role roles/storage.objectUser on the bucket"},
	{[]string{"InvalidObjectState"}, "a lifecycle rule has archived the object: restore it, and take the rule away"},
	{[]string{"PermanentRedirect", "MovedPermanently", "AuthorizationHeaderMalformed", "InvalidRegionName",
		"InvalidRegion", "IllegalLocationConstraintException"},
		"the bucket is in another region: name it in varve.bucket.url as region=…"},
}

// caller are those that each operation of a bucket needs, in the words of Amazon's policies.
var caller = map[string]string{"head": "s3:ListBucket", "list": "s3:ListBucket",
	"get":  "s3:GetObject, and s3:ListBucket to hear that an object is missing",
	"stat": "s3:GetObject, and s3:ListBucket to hear that an object is missing",
	"put":  "s3:PutObject and s3:AbortMultipartUpload", "delete": "s3:DeleteObject",
	"list versions": "s3:ListBucketVersions", "get version": "s3:GetObjectVersion",
	"delete version": "s3:DeleteObjectVersion (Object Lock refuses, too)"}

// SecureRemedy says what to do when a store is there, and no secure connection to it comes about.
// It returns an empty string if err says something else.
func SecureRemedy(err error) string {
	var certificate *tls.CertificateVerificationError
	var name x509.HostnameError
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the store speaks http: write endpoint=http://… in varve.bucket.url for s3://, secure=false for " +
			"minio://"
	case IsExpired(err):
		return "renew the store's certificate, or set this machine's clock"
	case errors.As(err, &name):
		return "name the store in varve.bucket.url as its certificate does"
	case errors.As(err, &certificate):
		return "if the store's certificate is of your own authority, name the authority's file in AWS_CA_BUNDLE for " +
			"s3://, in SSL_CERT_FILE for minio://, gs:// and azblob://"
	}
	return ""
}

// IsExpired returns true if the time of a store's certificate is over, or has yet to come.
func IsExpired(err error) bool {
	var invalid x509.CertificateInvalidError
	return errors.As(err, &invalid) && invalid.Reason == x509.Expired
}

// Explain adds to an error what an operator can do about it, if that is known.
func Explain(err error) error {
	if do := remedyFor(err); do != "" && !strings.Contains(err.Error(), do) {
		return fmt.Errorf("%w: %s", err, do)
	}
	return err
}

func remedyFor(err error) string {
	if do := SecureRemedy(err); do != "" {
		return do
	}

	var refusal *tiering.Refusal
	if !errors.As(err, &refusal) {
		return ""
	}

	for _, r := range remedies {
		if !slices.Contains(r.codes, refusal.Code) {
			continue
		}
		if refusal.Region != "" {
			return strings.Replace(r.do, "region=…", "region="+refusal.Region, 1)
		}
		return r.do
	}

	// The store's error code has no remedy of its own. The HTTP status still says that a permission
	// is missing, and the operation says which one.
	const unauthorized, forbidden = 401, 403
	var object *tiering.ObjectError
	if (refusal.Status == unauthorized || refusal.Status == forbidden) && errors.As(err, &object) &&
		caller[object.Op] != "" {
		return fmt.Sprintf("the credentials need the permission %s, and those of the key if the bucket is "+
			"encrypted with one (docs/object-stores.md)", caller[object.Op])
	}
	return ""
}
