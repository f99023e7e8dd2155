package objstore

import (
	"errors"
	"slices"
	"strings"
)

// ErrUnordered says that a store's listing is out of order, or cannot begin at a key.
var ErrUnordered = errors.New("the store does not list keys in order from a given one, so restores and takeovers " +
	"would miss objects: use another store (docs/object-stores.md#listings)")

// MayFollow reports whether a listing may have key behind previous, in either order that Bucket.List allows.
func MayFollow(previous, key string) bool {
	return key > previous || slices.Compare(strings.Split(key, "/"), strings.Split(previous, "/")) > 0
}
