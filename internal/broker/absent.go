package broker

import (
	"context"
	"maps"
	"slices"

	"varve/metadata"
)

// After a restore with --disks-lost, other brokers may start than the backup knows. The controller
// goes on without the absent ones when the set of live brokers has not changed for some runs of the
// job: brokers that start together do not start at the same moment.
const (
	runsToReplace = 4  // then live brokers take the place of absent ones
	runsToEvict   = 60 // then partitions without a live replica get one
)

// absentBrokers is the state of that job.
type absentBrokers struct {
	image   func() *metadata.Image
	replace func(ctx context.Context, evict bool) error

	live []metadata.BrokerID
	runs int // since live has changed
}

func (a *absentBrokers) runOnce(ctx context.Context) error {
	im := a.image()
	all := slices.Sorted(maps.Keys(im.Brokers))
	live := slices.DeleteFunc(all, func(id metadata.BrokerID) bool { return !im.Live(id) })
	if !slices.Equal(live, a.live) {
		a.live, a.runs = live, 0
	}

	if due := a.runs == runsToReplace || a.runs == runsToEvict; due && len(live) < len(im.Brokers) {
		if err := a.replace(ctx, a.runs == runsToEvict); err != nil {
			return err
		}
	}
	a.runs++
	return nil
}

// replaceAbsent is absentBrokers.replace.
func (b *broker) replaceAbsent(ctx context.Context, evict bool) error {
	n, err := b.store.ReplaceAbsent(ctx, evict)
	if err == nil && n > 0 {
		b.log.Warn("partitions go on without brokers that have not started since the restore", "partitions", n,
			"hint", "start these brokers, or move their remaining replicas and unregister them")
	}
	return err
}
