package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/wait"
)

// OwnerKey is the object that names the cluster which may write in a bucket's prefix.
const OwnerKey = "varve-owner"

// maxOwner bounds what is read of the owner object, in bytes.
const maxOwner = 256

// An Owner is who may write in a bucket's prefix: a cluster, as of its last restore from the
// bucket. Brokers may still run with the database of before. They must not delete what the restored
// cluster needs.
type Owner struct {
	Cluster uuid.UUID
	Restore uuid.UUID // uuid.Nil: it was never restored
}

// String returns the text of the owner object.
func (o Owner) String() string {
	if o.Restore == uuid.Nil {
		return o.Cluster.String()
	}
	return o.Cluster.String() + " " + o.Restore.String()
}

// An OwnerError says that the bucket belongs to another cluster.
type OwnerError struct{ Owner, Self string }

func (e *OwnerError) Error() string {
	if err := markError(e.Owner); err != nil {
		return err.Error()
	}
	cluster, _, restored := strings.Cut(e.Owner, " ")
	if self, _, _ := strings.Cut(e.Self, " "); restored && cluster == self {
		return fmt.Sprintf("cluster %s was restored from this bucket, with another metadata database: give this "+
			"broker that one. If `varve restore` has not ended, repeat it", cluster)
	}
	return fmt.Sprintf("the bucket belongs to cluster %q, this is cluster %q: give this cluster a prefix of its own. "+
		"If the other one is this cluster before it lost its Postgres, run `varve restore` with an empty database; if "+
		"it is given up for good, delete the object %s", e.Owner, e.Self, OwnerKey)
}

// TakeOver makes owner the bucket's owner, in place of any earlier one.
func TakeOver(ctx context.Context, b Bucket, owner Owner) error {
	return writeOwner(ctx, b, owner.String(), false)
}

// ErrElsewhere says that no cluster has claimed a place, and that this cluster has claimed another
// one.
var ErrElsewhere = errors.New("the place is new, but this cluster has its bucket already: give all brokers the same " +
	"one; a file:// directory must be one that they share")

// ownerRetry is how often a broker looks for the owner object that another one is writing.
const ownerRetry = 100 * time.Millisecond

// Claim makes owner the owner of the bucket's prefix, or checks that it is: two clusters must
// never write in one place, nor one cluster in two. The error is an *OwnerError if the place is
// another cluster's.
//
// For a place without an owner, Claim asks the cluster by choose:
//
//   - chosen: this broker is to write the owner object.
//   - claimed: the cluster has a bucket already. If the place still has no owner then, that is
//     another one, and the error is ErrElsewhere.
//   - neither: another broker is about to write the owner object, here or elsewhere. Claim waits.
//
// The owner object is read again after it was written, for some stores overwrite an older one
// whatever if-none-match says.
func Claim(ctx context.Context, b Bucket, owner Owner,
	choose func(context.Context) (chosen, claimed bool, err error)) error {
	self := owner.String()
	found, err := ReadOwner(ctx, b)
	for chosen, claimed := false, false; errors.Is(err, ErrNotFound); found, err = ReadOwner(ctx, b) {
		// The cluster had claimed a bucket before the owner object was read, and it is not here.
		if claimed {
			return fmt.Errorf("%w. Should only the object %s be missing there, put it back: its text is %s",
				ErrElsewhere, OwnerKey, self)
		}

		if chosen, claimed, err = choose(ctx); err != nil {
			return err
		}
		if chosen {
			if err := claimFirst(ctx, b, self); err != nil {
				return err
			}
		} else if !claimed {
			select {
			case <-time.After(ownerRetry):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}

	if err != nil {
		return err
	}
	if found != self {
		return &OwnerError{found, self}
	}
	return nil
}

// claimPause lets the write of a cluster arrive that has found the same place without an owner.
const claimPause = 2 * time.Second

// claimFirst makes self the owner if there is none. On a store without if-none-match the last writer wins, so it waits
// for the others, and Claim reads next whose object it is.
func claimFirst(ctx context.Context, b Bucket, self string) error {
	err := writeOwner(ctx, b, self, true)
	if err == nil || errors.Is(err, ErrUnsupported) { // a second write shows whether the store checks
		err = writeOwner(ctx, b, self, err == nil)
	}
	if err != nil && !errors.Is(err, ErrExists) {
		return err
	} else if err == nil {
		wait.Sleep(ctx, claimPause)
	}
	return ctx.Err()
}

// writeOwner makes self the owner, with first only if there is none.
func writeOwner(ctx context.Context, b Bucket, self string, first bool) error {
	text := []byte(self + "\n")
	return b.Put(ctx, OwnerKey, bytes.NewReader(text),
		PutOptions{Size: int64(len(text)), CRC32C: crc32.Checksum(text, Castagnoli), IfNoneMatch: first})
}

// ReadOwner returns the text of the owner object.
func ReadOwner(ctx context.Context, b Bucket) (string, error) {
	body, err := b.Get(ctx, OwnerKey, 0, -1)
	if err != nil {
		return "", err
	}
	defer body.Close()

	text, err := io.ReadAll(io.LimitReader(body, maxOwner))
	if err != nil {
		return "", &ObjectError{"get", OwnerKey, err}
	}
	return strings.TrimSpace(string(text)), nil
}
