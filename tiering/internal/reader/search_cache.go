package reader

import (
	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/lru"
	"varve/metadata"
)

// maxSearches bounds the results that are remembered. Each takes about 250 bytes.
const maxSearches = 1 << 14

// A searchCache has the results of searches by time in single segments. Segments never change, so these stay true. A
// search costs a download for one offset, and engines repeat theirs for every query. It is safe for concurrent use.
type searchCache struct {
	*lru.Cache[searchKey, searchResult]
}

type searchKind uint8

const (
	searchSince searchKind = iota // the first record with at least a timestamp
	searchFirst                   // the record at the very offset at which the search begins
	searchMax                     // the first record with the greatest timestamp
)

type searchKey struct {
	segment, objects uuid.UUID // an erasure in a fork's source replaces the objects, and not the fork's segment
	kind             searchKind
	timestamp, from  int64
}

type searchResult struct {
	at    commitlog.TimestampOffset
	found bool
}

func newSearchCache() searchCache {
	return searchCache{lru.NewCache[searchKey, searchResult](maxSearches)}
}

func searchKeyOf(row *metadata.RemoteSegment, kind searchKind, timestamp, from int64) searchKey {
	return searchKey{row.ID, row.Objects().ID, kind, timestamp, max(from, row.BaseOffset)}
}

// since returns the result of Reader.inSegment, if that is known.
func (c searchCache) since(row *metadata.RemoteSegment, timestamp, from int64) (_ searchResult, isKnown bool) {
	// The first record is the result for every time up to its own.
	if first, isKnown := c.Get(searchKeyOf(row, searchFirst, 0, from)); isKnown && timestamp <= first.at.Timestamp {
		return first, true
	}
	return c.Get(searchKeyOf(row, searchSince, timestamp, from))
}

func (c searchCache) putSince(row *metadata.RemoteSegment, timestamp, from int64, result searchResult) {
	key := searchKeyOf(row, searchSince, timestamp, from)
	if result.found && result.at.Offset == key.from {
		key = searchKeyOf(row, searchFirst, 0, from)
	}
	c.Put(key, result, 1)
}
