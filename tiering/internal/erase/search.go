package erase

import (
	"context"
	"math"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/skipindex"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// withMatches returns f with the keys found so far. They are stored with it, before its records go.
func (j *erasureJob) withMatches(f metadata.Finding) metadata.Finding {
	digits := make([]byte, len(j.matched))
	for i := range digits {
		if digits[i] = '0'; j.matched[i].Load() {
			digits[i] = '1'
		}
	}
	f.Matched = string(digits)
	return f
}

// hashesUnder returns the hashes of the keys for a key filter, or nil if that cannot exclude them. It has the hashes
// of stored keys, and the bytes of an encoded one are not known.
func (j *erasureJob) hashesUnder(filter *skipindex.Index) []uint64 {
	if j.decoding != nil && !filter.HasOnlyPlainKeys() {
		return nil
	}
	return j.hashes[filter.Seed()]
}

// A searchResult is what a reader has found in one object.
type searchResult struct {
	hits    []commitlog.Hits // for each erasure
	skipped bool             // by its key filter, which says nothing about the erasures after the first
	err     error
}

// search reads the object of a segment once for several erasures, of which j's is the first. It is safe for
// concurrent use.
func (j *erasureJob) search(ctx context.Context, row *metadata.RemoteSegment, useFilter bool,
	erasures ...commitlog.Erasure) (r searchResult) {
	bucket := j.state.Config.Bucket
	r.hits = make([]commitlog.Hits, len(erasures))
	if useFilter && row.State != metadata.SegmentIntent {
		r.err = j.limits.probes.do(ctx, func() error {
			if len(j.matched) > skipindex.MaxSingleReads { // the probe reads whole sets
				if err := j.limits.memory.Acquire(ctx, readerBytes); err != nil {
					return err
				}
				defer j.limits.memory.Release(readerBytes)
			}
			r.skipped = !segment.MayHaveKeys(ctx, bucket, row, j.hashesUnder)
			return nil
		})
		if r.skipped || r.err != nil {
			return r
		}
	}

	count := func(b record.Batch) error {
		for i, erasure := range erasures {
			// A fork must let go of an object that has the keys behind the part that the fork shares. Else
			// that object would stay for ever.
			if row.Shares != nil {
				erasure.End, erasure.LeaderEpoch = math.MaxInt64, math.MaxInt32
			}
			if err := erasure.Count(b, &r.hits[i]); err != nil {
				return err
			}
		}
		return nil
	}
	r.err = j.readers.do(ctx, func() error {
		return j.limits.read(ctx, func(charge func(int) error) error {
			return segment.EachBatch(ctx, bucket, row.Objects(), func(b record.Batch) error {
				if err := charge(len(b)); err != nil {
					return err
				}
				return count(b)
			})
		})
	})
	return r
}
