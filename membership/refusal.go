package membership

import (
	"context"
	"fmt"
	"math"

	"varve/metadata"
)

// lostCommits returns true if the database lost commits although its history is the one that this
// broker follows, and if all partitions have yet to begin new epochs for that. That happens to a
// database that does not tell its history, and to one in which somebody wrote by hand.
func (p *Publisher) lostCommits(found metadata.Verdict) bool {
	if found.Regression != nil {
		return false // publish refuses it
	}

	// Without a base all metadata was read. Otherwise it was read as what has changed since the
	// last image, and cannot contradict that.
	if p.base == nil && !p.refused.Load() && found.Contradiction != nil {
		p.refuse(fmt.Errorf("the metadata database lost commits and has made others since: %s has another history",
			found.Contradiction))
	}
	return p.refused.Load() && !found.Raised
}

// loadAfresh has all partitions begin epochs that are higher than those in found, and loads them.
func (p *Publisher) loadAfresh(ctx context.Context, found *metadata.Image) (metadata.Verdict, error) {
	current := p.Image()
	p.logger.Warn("metadata database lost commits: all partitions begin new epochs", "version", found.Version,
		"version_before", current.Version)
	p.base = nil

	// An earlier raise may be among the commits that were lost. So the epochs rise by as much as
	// the version went back, beyond the usual gap.
	lost := min(max(current.Version-found.Version, 0), math.MaxInt32/2)
	if err := p.source.RaiseEpochs(ctx, found, current, metadata.EpochGap+int32(lost)); err != nil {
		return metadata.Verdict{}, err
	}
	return p.loadNext(ctx)
}

// refuse raises the alarm, and says so once.
func (p *Publisher) refuse(err error) {
	p.base = nil
	p.metrics.regressed.Set(1)
	if !p.refused.Swap(true) {
		p.logger.Error("ALARM: metadata database refused", "error", err,
			"hint", "this broker goes on with what it knew; bring the newer copy of the database back, or stop "+
				"all brokers and run `varve restore --join`")
	}
}
