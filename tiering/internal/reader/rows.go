package reader

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/bucket/segmentpage"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// rows returns the live segments of tp.
func (r *Reader) rows(tp metadata.TopicPartition) (*manifest.Index, <-chan struct{}, error) {
	if rows, _ := r.catalog.Packed(tp); rows != nil {
		return rows, nil, nil
	}
	return r.loadRows(tp, -1)
}

// rowsWith returns the live segments of tp, one of which ends behind offset. If none that is known
// does, the manifest is asked, for another broker may have uploaded it. An offset that is not there
// either is an error, which is remembered for a moment (fills).
func (r *Reader) rowsWith(tp metadata.TopicPartition, offset int64) (*manifest.Index, <-chan struct{}, error) {
	if rows, _ := r.catalog.Packed(tp); rows != nil && rows.To > offset {
		return rows, nil, nil
	}
	return r.loadRows(tp, offset)
}

func (r *Reader) loadRows(tp metadata.TopicPartition, offset int64) (*manifest.Index, <-chan struct{}, error) {
	wait, err := r.rowGets.start(tp, func(ctx context.Context) error {
		rows, err := r.catalog.LoadPacked(ctx, tp)
		if err != nil {
			return r.lookupFailed(tp, err)
		}

		if offset >= 0 && rows.To <= offset {
			return kafkaerr.New(kerr.KafkaStorageError, "offset %d of %s is neither local nor live in the bucket",
				offset, tp)
		}
		return nil
	})
	return nil, wait, err
}

func (r *Reader) lookupFailed(tp metadata.TopicPartition, err error) error {
	r.metrics.errors.Inc()
	r.host.CountFailedRead(tp)
	r.log.Warn("segments of a partition not looked up, will be tried again when asked for",
		"topic", r.host.TopicName(tp), "partition", tp.Partition, "error", err)
	return kafkaerr.New(kerr.KafkaStorageError, "%w", err)
}

// A loadingError is closed when a page has been loaded, or has failed to.
type loadingError <-chan struct{}

func (loadingError) Error() string { return "a page of segments is being loaded" }

// loader returns a PageLoader that never waits: it begins to load a missing page, and fails with a loadingError.
func (r *Reader) loader(x *manifest.Index) manifest.PageLoader {
	return func(page segmentpage.Page) (*manifest.PackedRows, error) {
		if rows, found := r.catalog.Cached(page.ID); found {
			return rows, nil
		}
		tp := x.Oldest.TopicPartition
		wait, err := r.pageGets.start(page.ID, func(ctx context.Context) error {
			if _, err := r.catalog.Loader(ctx, tp)(page); err != nil && !errors.Is(err, manifest.ErrStalePage) {
				return r.lookupFailed(tp, err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		return nil, loadingError(wait)
	}
}

// orWait turns a loadingError into the channel to wait for. After that, the Index may be another one.
func orWait[T any](v T, err error) (T, <-chan struct{}, error) {
	if wait, is := errors.AsType[loadingError](err); is {
		return v, wait, nil
	}
	return v, nil, err
}

// lookUp calls find with the live segments of tp, and again whenever it has to wait for a page.
func lookUp[T any](ctx context.Context, r *Reader, tp metadata.TopicPartition,
	find func(*manifest.Index) (T, error)) (T, error) {
	return await(ctx, func() (none T, _ <-chan struct{}, _ error) {
		x, wait, err := r.rows(tp)
		if x == nil {
			return none, wait, err
		}
		return orWait(find(x))
	})
}
