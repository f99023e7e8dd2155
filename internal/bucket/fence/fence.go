// Package fence stops replaced leaders from acknowledging through the bucket. See
// docs/internals/design/0017-shutdown.md.
//
// A fence is a small object with a version of the metadata. The fences of a cluster are numbered without gaps, and none
// is ever replaced. So one request tells a leader that there is no new one, and a late writer undoes nothing.
package fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
)

// Prefix is what the keys of all fences begin with.
const Prefix = "fence/"

// maxBytes bounds what is read of a fence.
const maxBytes = 64

// A Chain is the fences of one incarnation of a cluster, as far as this process has read them. It is safe for
// concurrent use.
type Chain struct {
	bucket objstore.Bucket
	prefix string

	mu struct {
		sync.Mutex
		head  head
		probe *probe // the last answer of CanFence; nil: there is none
	}
}

// A probe says whether the store behind a connection can fence.
type probe struct {
	connection any
	canFence   bool
}

// A head is how far a chain was read.
type head struct {
	next    int64 // the number of the first fence that was not seen; 0: the chain was not listed
	version int64 // the highest one before it
}

// NewChain returns the Chain of an incarnation, which is objstore.Owner.Restore. It sends no request yet.
func NewChain(b objstore.Bucket, incarnation uuid.UUID) *Chain {
	return &Chain{bucket: b, prefix: Prefix + incarnation.String() + "/"}
}

func (c *Chain) key(number int64) string { return fmt.Sprintf("%s%020d", c.prefix, number) }

// Version returns the highest version that a Read has found, or 0.
func (c *Chain) Version() int64 { return c.head().version }

func (c *Chain) head() head {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.head
}

// Read looks for new fences, mostly by one request. Afterwards, Version counts all that were stored before the call.
func (c *Chain) Read(ctx context.Context) error {
	_, err := c.read(ctx)
	return err
}

// read shares no request with other calls: one that began earlier may miss a fence.
func (c *Chain) read(ctx context.Context) (at head, err error) {
	at = c.head()
	if at.next == 0 {
		if at.next, err = c.lastListed(ctx); err != nil {
			return at, err
		}
	}

	for ; ; at.next++ {
		version, err := get(ctx, c.bucket, c.key(at.next))
		if errors.Is(err, objstore.ErrNotFound) {
			break
		}
		if err != nil {
			return at, err
		}
		at.version = max(at.version, version)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.head = head{next: max(c.mu.head.next, at.next), version: max(c.mu.head.version, at.version)}
	return at, nil
}

// lastListed returns the number from which to read. Versions rise, so earlier fences add nothing.
func (c *Chain) lastListed(ctx context.Context) (last int64, err error) {
	last = 1
	err = c.bucket.List(ctx, c.prefix, "", func(o objstore.ObjectInfo) bool {
		number, _ := strconv.ParseInt(strings.TrimPrefix(o.Key, c.prefix), 10, 64) // 0 for another object
		last = max(last, number)
		return true
	})
	return last, err
}

// Raise returns when the chain has a fence of at least version. The fence is certain to stay only if CanFence.
func (c *Chain) Raise(ctx context.Context, version int64) error {
	for tried := int64(0); ; {
		at, err := c.read(ctx)
		switch {
		case err != nil || at.version >= version:
			return err
		case at.next == tried:
			return fmt.Errorf("%s was stored, but the store does not return it", c.key(tried))
		}

		tried = at.next
		if err := create(ctx, c.bucket, c.key(at.next), version); err != nil {
			return err
		}
	}
}

// CanFence reports whether the store keeps a fence that another writer would replace. It tries that with number 0,
// which is no fence. The answer is cached until the bucket moves.
func (c *Chain) CanFence(ctx context.Context) (bool, error) {
	if cached := c.cachedProbe(); cached != nil {
		return cached.canFence, nil
	}

	connection := c.connection()
	canFence, err := RefusesOverwrite(ctx, c.bucket, c.key(0))
	if err != nil {
		return false, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.probe = &probe{connection: connection, canFence: canFence}
	return canFence, nil
}

// IsKnownToFence reports whether CanFence has a cached yes. It sends no request.
func (c *Chain) IsKnownToFence() bool {
	cached := c.cachedProbe()
	return cached != nil && cached.canFence
}

func (c *Chain) cachedProbe() *probe {
	connection := c.connection()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.probe == nil || c.mu.probe.connection != connection {
		return nil
	}
	return c.mu.probe
}

// connection is bucket.Handle.Connection, or nil for a bucket that cannot move.
func (c *Chain) connection() any {
	if movable, ok := c.bucket.(interface{ Connection() any }); ok {
		return movable.Connection()
	}
	return nil
}

// RefusesOverwrite reports whether b obeys if-none-match. It may leave a small object at key.
func RefusesOverwrite(ctx context.Context, b objstore.Bucket, key string) (bool, error) {
	err := put(ctx, b, key, 0, true)
	if err == nil {
		err = put(ctx, b, key, 0, true)
	}

	switch {
	case errors.Is(err, objstore.ErrExists):
		return true, nil
	case errors.Is(err, objstore.ErrUnsupported):
		return false, nil
	}
	return false, err
}

// Copy gives to the fence that from has at key, unless it has one. The error is objstore.ErrNotFound if there is none.
func Copy(ctx context.Context, from, to objstore.Bucket, key string) error {
	version, err := get(ctx, from, key)
	if err != nil {
		return err
	}
	return create(ctx, to, key, version)
}

// create stores a fence unless there is one at key, as far as the store can tell.
func create(ctx context.Context, b objstore.Bucket, key string, version int64) error {
	err := put(ctx, b, key, version, true)
	switch {
	case errors.Is(err, objstore.ErrUnsupported):
		return put(ctx, b, key, version, false)
	case errors.Is(err, objstore.ErrExists):
		return nil
	}
	return err
}

func put(ctx context.Context, b objstore.Bucket, key string, version int64, ifNoneMatch bool) error {
	text := fmt.Appendf(nil, "%d\n", version)
	return b.Put(ctx, key, bytes.NewReader(text), objstore.PutOptions{Size: int64(len(text)),
		CRC32C: crc32.Checksum(text, objstore.Castagnoli), IfNoneMatch: ifNoneMatch})
}

// get returns 0 for a damaged fence, which must not stop all writes for ever.
func get(ctx context.Context, b objstore.Bucket, key string) (version int64, err error) {
	body, err := b.Get(ctx, key, 0, -1)
	if err != nil {
		return 0, err
	}
	defer func() { _ = body.Close() }()

	text, err := io.ReadAll(io.LimitReader(body, maxBytes))
	if err != nil {
		return 0, &objstore.ObjectError{Op: "get", Key: key, Err: err}
	}
	if version, err = strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err != nil {
		return 0, nil
	}
	return version, nil
}
