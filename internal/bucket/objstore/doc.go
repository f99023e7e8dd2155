// Package objstore is the interface of an object store, what its drivers share, and the object that
// says which cluster owns a bucket.
package objstore
