package credentials

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"varve/internal/table"
	"varve/tiering"
)

const (
	keyBytes = 32
	keyTTL   = 2 * time.Second // how long a replaced key may stay in use
)

// A SecretStore is a part of table.Store.
type SecretStore interface {
	Secret(ctx context.Context) ([]byte, error)
	SwapSecret(ctx context.Context, old, next []byte) error
}

// A Key signs credentials. One half is in Postgres and one in the bucket, so that reading either gives no access. If
// a half is missing, both are replaced. It is safe for concurrent use.
type Key struct {
	Store    SecretStore
	Bucket   tiering.Bucket
	InBucket func() bool // false while older brokers may run, which know only the first half
	Now      func() time.Time

	loads   singleflight.Group
	current atomic.Pointer[loadedKey]
}

type loadedKey struct {
	value []byte
	at    time.Time
}

// Refresh loads or creates the key, unless it has just done so.
func (k *Key) Refresh(ctx context.Context) error {
	if current := k.current.Load(); current != nil && k.Now().Sub(current.at) < keyTTL {
		return nil
	}
	_, err, _ := k.loads.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // others wait for it
		defer cancel()
		value, complete, err := k.load(ctx)
		if err == nil && !complete {
			if err = k.replace(ctx, value); err == nil {
				value, complete, err = k.load(ctx) // another broker may have been first
			}
		}
		if err != nil || !complete {
			return nil, fmt.Errorf("loading the catalog's key: %w", cmp.Or(err, table.ErrConflict))
		}
		k.current.Store(&loadedKey{value, k.Now()})
		return value, nil
	})
	return err
}

func objectKey(secret []byte) string { return fmt.Sprintf("catalog-keys/%x", sha256.Sum256(secret)) }

// load returns the key, or if that is not complete, what Postgres has.
func (k *Key) load(ctx context.Context) (value []byte, complete bool, _ error) {
	secret, err := k.Store.Secret(ctx)
	if err != nil || secret == nil || !k.InBucket() {
		return secret, secret != nil, err
	}
	if known := k.current.Load(); known != nil && len(known.value) > keyBytes && bytes.HasPrefix(known.value, secret) {
		return known.value, true, nil
	}
	body, err := k.Bucket.Get(ctx, objectKey(secret), 0, -1)
	if errors.Is(err, tiering.ErrNotFound) {
		return secret, false, nil
	} else if err != nil {
		return nil, false, err
	}
	defer body.Close()
	half, err := io.ReadAll(io.LimitReader(body, keyBytes))
	if len(half) < keyBytes {
		return secret, false, err
	}
	return slices.Concat(secret, half), true, err
}

func (k *Key) replace(ctx context.Context, old []byte) error {
	value := make([]byte, 2*keyBytes)
	_, _ = rand.Read(value) // never fails
	secret, half := value[:keyBytes], value[keyBytes:]
	if k.InBucket() {
		err := k.Bucket.Put(ctx, objectKey(secret), bytes.NewReader(half),
			tiering.PutOptions{Size: keyBytes, CRC32C: crc32.Checksum(half, crc32.MakeTable(crc32.Castagnoli))})
		if err != nil {
			return err
		}
	}
	return k.Store.SwapSecret(ctx, old, secret)
}
