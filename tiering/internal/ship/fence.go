package ship

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"varve/internal/base/wait"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

const (
	// imagePoll is how often a stream that has met a fence looks at the broker's image.
	imagePoll = 10 * time.Millisecond
	// fenceTimeout is after how long it suspects that Postgres itself is behind the fence.
	fenceTimeout = 10 * time.Second
)

var errFenced = errors.New("partitions were taken over, and this broker has yet to read from Postgres which ones")

// dropFenced removes the partitions from sources that a takeover may have rebuilt without the object that was just
// stored. It waits until the broker's image is as new as the fences, or ctx ends.
func (s *stream) dropFenced(ctx context.Context, sources map[metadata.TopicPartition]demand) error {
	version := s.Fences.Version()
	warn := sync.OnceFunc(func() {
		s.Log.Warn("a takeover has fenced this broker: it acknowledges nothing through the bucket", "version", version,
			"hint", "it goes on when it has read from Postgres which partitions it still leads")
	})

	for since := time.Now(); s.Config.Image().Version < version; wait.Sleep(ctx, imagePoll) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if time.Since(since) >= bucketpath.Timeout {
			warn()
		}
		if time.Since(since) >= fenceTimeout && !s.Config.Refused() {
			_ = s.Store.RaiseVersion(ctx, version) // it is repeated
			since = time.Now()
		}
	}

	im := s.Config.Image()
	maps.DeleteFunc(sources, func(tp metadata.TopicPartition, d demand) bool {
		return !bucketpath.Counts(im.Partition(tp), d.epoch)
	})
	return nil
}

// fenceFailure returns an error while the stream waits in dropFenced.
func (s *stream) fenceFailure() error {
	if im := s.Config.Image(); im != nil && im.Version < s.Fences.Version() {
		return errFenced
	}
	return nil
}
