package preflight

import (
	"errors"
	"io/fs"
	"net"
	"slices"
	"syscall"
	"time"

	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
)

// BucketTimeout is how long a broker that starts waits for the object store.
const BucketTimeout = 10 * time.Second

// IsAway returns true if err says that the object store cannot be reached, and may come back. A
// store whose certificate is not trusted does not: it is there. One whose certificate has expired
// may get another one.
//
// Every error of the system is a net.Error, also one about a directory that cannot be made. Only
// that of a file system whose server is away counts.
func IsAway(err error) bool {
	var file *fs.PathError
	if errors.As(err, &file) {
		return slices.Contains([]error{syscall.EIO, syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN}, file.Err)
	}
	if buckets.SecureRemedy(err) != "" && !buckets.IsExpired(err) {
		return false
	}
	var network net.Error
	return errors.As(err, &network) || errors.Is(err, objstore.ErrUnavailable)
}
