package verify

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/time/rate"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering"
)

// tailRepair says what becomes of a damaged tail object.
const tailRepair = "its records are safe again once their segments are uploaded; brokers delete it later"

// tails verifies the tail objects with records of topics. Of the others, and outside the sample, it
// checks only directories.
func (v *Verification) tails(ctx context.Context, topics []Subject) (r inventory.Report, err error) {
	var listed []tiering.ObjectInfo
	err = v.bucket.List(ctx, tiering.TailPrefix, "", func(o tiering.ObjectInfo) bool {
		if tiering.IsTailKey(o.Key) {
			listed = append(listed, o)
		}
		return true
	})
	if err != nil || len(listed) == 0 {
		return inventory.Checked(), err
	}

	wanted := map[metadata.TopicID]bool{}
	for _, t := range topics {
		wanted[t.ID] = true
	}
	unread := map[string]bool{}
	for i, o := range listed {
		if i%100 == 99 {
			_, _ = fmt.Fprintf(v.Out, "at tail object %d of %d\n", i+1, len(listed)) // the last line reports errors
		}
		sampled := v.Sample.next()
		err := v.tail(ctx, o, func(id metadata.TopicID) bool {
			if wanted[id] && !sampled {
				unread[o.Key] = true
			}
			return sampled && wanted[id]
		})
		if err != nil {
			return r, err
		}
	}
	_, err = fmt.Fprintf(v.Out, "checked the directories of %s, and the records of %d\n",
		textfmt.Count(len(listed), "tail object"), v.tailObjects)
	return inventory.Checked(leftOut("the records of %s outside the sample", len(unread), "object")), err
}

// tail verifies one object. An error says that it cannot be told whether that is sound.
func (v *Verification) tail(ctx context.Context, o tiering.ObjectInfo, wanted func(metadata.TopicID) bool) error {
	whole, err := tiering.VerifyTail(ctx, pacedBucket{v.bucket, v.limit}, o, wanted)
	for again := 0; again < 2 && errors.Is(err, tiering.ErrUnavailable); again++ {
		whole, err = tiering.VerifyTail(ctx, pacedBucket{v.bucket, v.limit}, o, wanted)
	}
	switch {
	case ctx.Err() != nil || errors.Is(err, tiering.ErrUnavailable):
		return errors.Join(ctx.Err(), err)
	case errors.Is(err, tiering.ErrNotFound): // brokers delete them all the time
		return nil
	case err != nil:
		err = v.Note(Result{Tail: true, Object: o.Key, Bytes: o.Size, Problem: err.Error(), Repair: tailRepair})
	}
	if whole {
		v.tailObjects++
	}
	return err
}

// pacedBucket reads at the rate of a run.
type pacedBucket struct {
	tiering.Bucket
	limit *rate.Limiter
}

func (b pacedBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := b.Bucket.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{buckets.RateLimitedReader{Ctx: ctx, R: body, Limit: b.limit}, body}, nil
}
