package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/tiering"
)

// maxNamedKeys is how many missing objects a message names for one partition. The JSON has more.
const maxNamedKeys = 3

// errLacksObjects ends a restore that would give up records for objects which may still arrive.
var errLacksObjects = errors.New("if this is a copy of the bucket, wait for these objects, and repeat the command. " +
	"To give the records up, add --allow-loss")

// lostTargets returns those whose tails prove a loss, by name.
func lostTargets(all []*tiering.ReplayTarget) []*tiering.ReplayTarget {
	lost := slices.DeleteFunc(slices.Clone(all), func(t *tiering.ReplayTarget) bool { return !t.IsLost })
	slices.SortFunc(lost, func(a, b *tiering.ReplayTarget) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return lost
}

// describeLoss says which records of t a restore gives up, and why.
func describeLoss(t *tiering.ReplayTarget) string {
	lacks := "the tail object or segment with the first of them"
	if n := len(t.MissingKeys); n > 0 {
		lacks = strings.Join(t.MissingKeys[:min(n, maxNamedKeys)], ", ")
		if n > maxNamedKeys {
			lacks += " and more"
		}
		lacks += ", or a segment with the same records"
	}
	return fmt.Sprintf("offsets %s of %s-%d, because the bucket lacks %s",
		textfmt.OffsetRange(max(t.End, t.MinEnd), t.Shipped), t.Topic, t.Partition, lacks)
}

// refuseLosses is tiering.ReplayOptions.Check. It comes before any segment is made: one that has aborted a transaction
// for the gap would keep a second attempt from using the objects that have arrived. A clone changes nothing for good.
func (r *run) refuseLosses(targets []*tiering.ReplayTarget) error {
	lost := lostTargets(targets)
	if len(lost) == 0 || r.AllowLoss || r.Clone {
		return nil
	}

	for _, t := range lost {
		r.report.say("this would lose %s", describeLoss(t))
	}
	return fmt.Errorf("the restore is not complete, so brokers wait: it would lose records in %s, such as %s: %w",
		textfmt.Count(len(lost), "partition"), describeLoss(lost[0]), errLacksObjects)
}

// planLosses returns what refuseLosses would refuse. It reads as much as a restore, so it is only for a dry run.
func (o Options) planLosses(ctx context.Context) (p plan.Plan, _ error) {
	view, err := ReadView(ctx, ViewOptions{Bucket: o.Bucket, Topics: func(string) bool { return true },
		ScratchDir: o.ScratchDir, Log: o.Log})
	if err != nil {
		return p, fmt.Errorf("looking for records that the bucket lacks: %w", err)
	}
	defer view.Close()

	for _, t := range view.lost {
		p.RemoveAsSideEffect("%s", describeLoss(t))
	}
	return p, nil
}
