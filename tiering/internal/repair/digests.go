package repair

import (
	"cmp"
	"context"
	"math"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/segment"
)

// DigestPass adds the digests that older brokers and restores have left out. It looks at a partition
// once per leader epoch, because this broker's uploads have theirs. Calls must not overlap.
func (r *Repairer) DigestPass(ctx context.Context) (failed error) {
	if r.Config.Refused() {
		return jobs.ErrSkipped
	}
	checked := map[metadata.TopicPartition]int32{}
	r.Config.Partitions.All(func(p *replica.Partition) {
		epoch := p.LeaderEpoch()
		if !p.Leading() || !p.Config().InBucket() || p.Offsets().End == 0 {
			return
		}
		last, done := r.digestsChecked[p.Key()]
		if !done || last != epoch {
			var err error
			done, err = r.addDigests(ctx, p)
			failed = cmp.Or(failed, err)
		}
		if done {
			checked[p.Key()] = epoch
		}
	})
	r.digestsChecked = checked
	return failed
}

// addDigests goes back only as far as a replica has the records: no other segment can be repaired.
// done is false without an error if a replica that may have more has not responded.
func (r *Repairer) addDigests(ctx context.Context, p *replica.Partition) (done bool, err error) {
	for end := int64(math.MaxInt64); ; {
		row, err := r.Store.LastWithoutDigest(ctx, p.Key(), end)
		if row == nil || err != nil {
			return err == nil, err
		}
		if end = row.BaseOffset; end < p.Log().FirstSegment() {
			if holders, silent := p.Holders(ctx, end); len(holders) == 0 {
				return silent == nil, nil
			}
		}

		digest, err := segment.FetchDigest(ctx, r.Config.Bucket, row)
		if segment.Damaged(ctx, r.Config.Bucket, row, err) {
			r.Catalog.Suspects.Add(row.ID, err)
			continue
		}
		if err == nil {
			err = r.Store.SetDigest(ctx, row.ID, digest)
		}
		if err != nil {
			return false, err
		}
	}
}
