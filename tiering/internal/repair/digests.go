package repair

import (
	"context"
	"math"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// DigestConfig is what a Digester needs. All fields are required.
type DigestConfig struct {
	Runner   *tier.Runner
	Attempts *tier.Attempts
	Store    manifest.Digests
	Bucket   objstore.Bucket
	// Suspect has a segment repaired that could not be read.
	Suspect func(segment uuid.UUID, problem error)
}

// A Digester adds the digests that older brokers and restores have left out.
type Digester struct {
	DigestConfig
	job tier.LeaderJob[digestState]
}

type digestState struct{ complete bool }

// NewDigester returns the Digester of a broker.
func NewDigester(cfg DigestConfig) *Digester {
	d := &Digester{DigestConfig: cfg}
	// It only reads the bucket, so it need not own it.
	d.job = tier.LeaderJob[digestState]{Runner: cfg.Runner, Name: "digest", Needs: tier.CurrentDatabase,
		Attempts: cfg.Attempts, Wants: mayHaveSegments, Run: d.run}
	return d
}

// DigestPass runs the job once. Calls must not overlap.
func (d *Digester) DigestPass(ctx context.Context) error { return d.job.Pass(ctx) }

func mayHaveSegments(p tier.LedPartition) bool { return p.Config().InBucket() && p.Offsets().End > 0 }

func (d *Digester) run(ctx context.Context, p tier.LedPartition, _ int32, s *digestState) (err error) {
	// This broker's uploads have their digests, so one look in each epoch is enough.
	if s.complete {
		return nil
	}
	s.complete, err = d.addDigests(ctx, p)
	return err
}

// addDigests goes back only as far as a replica has the records: no other segment can be repaired.
// done is false without an error if a replica that may have more has not responded.
func (d *Digester) addDigests(ctx context.Context, p tier.Repairable) (done bool, err error) {
	for end := int64(math.MaxInt64); ; {
		row, err := d.Store.LastWithoutDigest(ctx, p.Key(), end)
		if row == nil || err != nil {
			return err == nil, err
		}
		if end = row.BaseOffset; end < p.Log().FirstSegment() {
			if holders, silent := p.Holders(ctx, end); len(holders) == 0 {
				return silent == nil, nil
			}
		}

		digest, err := segment.FetchDigest(ctx, d.Bucket, row)
		if segment.Damaged(ctx, d.Bucket, row, err) {
			d.Suspect(row.ID, err)
			continue
		}
		if err == nil {
			err = d.Store.SetDigest(ctx, row.ID, digest)
		}
		if err != nil {
			return false, err
		}
	}
}
