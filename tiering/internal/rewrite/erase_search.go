package rewrite

import (
	"context"
	"math"
	"runtime"
	"sync"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// searchReaders returns how many objects an erasure reads at once. Each reader hashes every key, so it can use a core,
// and holds about one chunk and one batch.
func searchReaders() int { return min(max(runtime.GOMAXPROCS(0), 2), 8) }

// A searchResult is what a reader has found in one object.
type searchResult struct {
	hits    commitlog.Hits
	matched map[int]bool // by the indexes of the keys
	err     error
}

// countHits reads the object of a segment. It is safe for concurrent use with different erasure.Matches.
func (j *erasureJob) countHits(ctx context.Context, row *metadata.RemoteSegment,
	erasure commitlog.Erasure) (hits commitlog.Hits, err error) {
	// A fork must let go of an object that has the keys behind the part that the fork shares. Else
	// that object would stay for ever.
	if row.Shares != nil {
		erasure.End = math.MaxInt64
		erasure.LeaderEpoch = math.MaxInt32
	}
	err = segment.EachBatch(ctx, j.state.Config.Bucket, row.Objects(), func(b record.Batch) error {
		return erasure.Count(b, &hits)
	})
	return hits, err
}

// search is countHits, or takes the result of readAhead.
func (j *erasureJob) search(ctx context.Context, row *metadata.RemoteSegment,
	erasure commitlog.Erasure) (commitlog.Hits, error) {
	results := j.ahead[row.ID]
	if results == nil {
		return j.countHits(ctx, row, erasure)
	}
	delete(j.ahead, row.ID)
	select {
	case r := <-results:
		for i := range r.matched {
			j.matched[i] = '1'
		}
		return r.hits, r.err
	case <-ctx.Done():
		return commitlog.Hits{}, ctx.Err()
	}
}

// readAhead reads those of rows in parallel that inspect would read. Until it calls stop, the caller must inspect all
// of rows, in order. Findings and rewrites stay serial.
func (j *erasureJob) readAhead(ctx context.Context, rows []metadata.RemoteSegment,
	erasure commitlog.Erasure) (stop func()) {
	var due []*metadata.RemoteSegment
	for i := range rows {
		if _, known := j.objects[rows[i].ID]; !known && rows[i].BaseOffset < erasure.End {
			due = append(due, &rows[i])
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	j.ahead = map[uuid.UUID]chan searchResult{}
	for first := range min(j.readers, len(due)) {
		results := make(chan searchResult)
		var own []*metadata.RemoteSegment
		for i := first; i < len(due); i += j.readers {
			own, j.ahead[due[i].ID] = append(own, due[i]), results
		}
		readers.Go(func() {
			index := j.keys.Indexer()
			for _, row := range own {
				r, erasure := searchResult{matched: map[int]bool{}}, erasure
				erasure.Matches = matcher(index, func(i int) { r.matched[i] = true })
				r.hits, r.err = j.countHits(ctx, row, erasure)
				select {
				case results <- r:
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return func() {
		cancel()
		readers.Wait()
		j.ahead = nil
	}
}

// matcher returns a commitlog.Erasure.Matches that calls found with the index of each key that matches.
func matcher(index func(key []byte) int, found func(i int)) func(key []byte) bool {
	return func(key []byte) bool {
		i := index(key)
		if i >= 0 {
			found(i)
		}
		return i >= 0
	}
}
