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
	"varve/metadata"
	"varve/tiering"
)

// maxNamedKeys is how many missing objects a message names for one partition. The JSON has more.
const maxNamedKeys = 3

// errLacksObjects ends a restore that would give up records for objects which may still arrive.
var errLacksObjects = errors.New("if this is a copy of the bucket, wait for these objects, and repeat the command. " +
	"To give the records up, add --allow-loss")

// lostTargets returns those in which later objects prove a loss, by name.
func lostTargets(all []*tiering.ReplayTarget) []*tiering.ReplayTarget {
	lost := slices.DeleteFunc(slices.Clone(all), func(t *tiering.ReplayTarget) bool { return !t.IsLost })
	slices.SortFunc(lost, func(a, b *tiering.ReplayTarget) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.From, b.From))
	})
	return lost
}

// describeLoss says which records of t a restore gives up, and why.
func describeLoss(t *tiering.ReplayTarget) string {
	lacks := "the tail object or segment with the first of them"
	if len(t.MissingKeys) > 0 {
		lacks = nameSome(t.MissingKeys) + ", and other objects with the same records"
	}
	return fmt.Sprintf("offsets %s of %s-%d, because the bucket lacks %s",
		textfmt.OffsetRange(max(t.End, t.MinEnd), t.Shipped), t.Topic, t.Partition, lacks)
}

// nameSome lists the first of keys for people.
func nameSome(keys []string) string {
	if len(keys) > maxNamedKeys {
		return strings.Join(keys[:maxNamedKeys], ", ") + " and more"
	}
	return strings.Join(keys, ", ")
}

// keysOf returns the keys of the records of segments, sorted. Forks share some.
func keysOf(segments []metadata.RemoteSegment) []string {
	keys := make([]string, len(segments))
	for i := range segments {
		keys[i] = tiering.LogKey(&segments[i])
	}
	slices.Sort(keys)
	return slices.Compact(keys)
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

	// The real run also tries the inputs of compaction, which a View does not know.
	if keys := keysOf(view.Missing); len(keys) > 0 {
		p.Change("has consumers wait for %s that the bucket lacks, unless it has the inputs of their compaction: %s",
			textfmt.Count(len(keys), "segment"), nameSome(keys))
	}
	return p, nil
}
