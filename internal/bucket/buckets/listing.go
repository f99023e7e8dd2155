package buckets

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"varve/internal/bucket"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/probe"
)

// listingOrder is in which order CheckListing writes its objects. It is not sorted, since a store may list by age.
var listingOrder = []int{3, 6, 0, 5, 2, 7, 1, 4}

// CheckListing fails with objstore.ErrUnordered if b lists out of order, or cannot begin at a key. It tries that with
// small objects of its own. Other errors say nothing about listings. A listing may lack new objects.
func CheckListing(ctx context.Context, b objstore.Bucket) (err error) {
	prefix := probe.NewKey() + "-"
	var keys []string
	defer func() { err = errors.Join(err, deleteProbes(ctx, b, keys)) }()

	for _, n := range listingOrder {
		key := prefix + strconv.Itoa(n)
		keys = append(keys, key)
		err := putProbe(ctx, b, key, []byte(key), false)
		if err != nil {
			return err
		}
	}

	ordered := bucket.Of(b) // which checks each key
	all := func(objstore.ObjectInfo) bool { return true }
	err = ordered.List(ctx, prefix, "", all)
	if err != nil {
		return err
	}

	err = ordered.List(ctx, prefix, keys[0], all)
	if objstore.IsFinal(err) {
		return fmt.Errorf("%w: %w", err, objstore.ErrUnordered)
	}
	return err
}
