package objstore

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

var errLate = errors.New("no response")

// A scriptedBucket ends each GET with the next of its outcomes.
type scriptedBucket struct {
	Bucket
	outcomes []error
	gets     atomic.Int32
}

func (b *scriptedBucket) Get(ctx context.Context, _ string, _, _ int64) (io.ReadCloser, error) {
	err := b.outcomes[b.gets.Add(1)-1]
	if errors.Is(err, errLate) {
		<-ctx.Done()
	}
	if err != nil {
		return nil, err
	}
	return io.NopCloser(strings.NewReader("body")), nil
}

// synctest also fails if a GET outlives the call.
func TestHedgingTakesTheFirstResponse(t *testing.T) {
	t.Parallel()
	failed := errors.New("failed")
	for _, outcomes := range [][]error{{nil}, {errLate, nil}, {failed, errLate, nil}, {ErrNotFound},
		{failed, failed, failed}} {
		synctest.Test(t, func(t *testing.T) {
			b := &scriptedBucket{outcomes: outcomes}
			body, err := Hedging{b}.Get(t.Context(), "key", 0, 4)
			if err == nil {
				err = body.Close()
			}

			synctest.Wait()
			if !errors.Is(err, outcomes[len(outcomes)-1]) || int(b.gets.Load()) != len(outcomes) {
				t.Errorf("%v: %v after %d GETs", outcomes, err, b.gets.Load())
			}
		})
	}
}
