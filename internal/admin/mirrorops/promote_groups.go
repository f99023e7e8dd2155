package mirrorops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/base/textfmt"
	"varve/internal/client/aclprobe"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
)

// This file gives groups their offsets in a promotion.

// maxConflicts is how many an error shows.
const maxConflicts = 5

// planVisibleGroups names the source's groups whose progress cannot be copied, and leaves them out of v.Source. It sets
// p.groups and p.seesAll.
func (o *Operation) planVisibleGroups(ctx context.Context, v *mirror.View, p *promotion) error {
	listed, err := v.Source.ListGroups(ctx)
	if err != nil {
		return err
	}
	p.seesAll = true
	if !mirror.NamesOnly(v.Link.Groups, func(name string) bool { return listed[name].Group != "" }) {
		if err := aclprobe.SeesAllGroups(ctx, v.Source.Client); err != nil {
			p.seesAll = false
			o.Result.Plan.RemoveAsSideEffect("the offsets of the source's groups that it does not list: %v", err)
		}
	}

	sources := v.SourcesOf(p.topics)
	groups, err := v.Source.Groups(ctx, sources)
	if groups != nil && len(groups.Denied) > 0 {
		denied, counts := groups.Denied, v.Source.HasGroup
		v.Source.HasGroup = func(name string) bool { return counts(name) && !slices.Contains(denied, name) }
		o.Result.Plan.RemoveAsSideEffect("the offsets of the source's groups %s: its user lacks Describe on them",
			kafkasource.SomeOf(denied))
		groups, err = v.Source.Groups(ctx, sources)
	}
	if err != nil {
		return err
	}
	if !o.RunningGroups {
		p.groups = groups
	}

	shared, err := v.Source.ShareGroupsOf(ctx, sources)
	for _, g := range shared {
		if g.Running && !o.RunningGroups {
			return fmt.Errorf("share group %q still has members in Kafka: stop its consumers, or give --running-groups",
				g.Name)
		}
		o.Result.Plan.RemoveAsSideEffect("the progress of share group %q, which is not copied: before its consumers "+
			"start here, set its offsets with varve group seek --share", g.Name)
	}
	return err
}

// An offsetPlan says what becomes of the groups of some topics.
type offsetPlan struct {
	commit   map[mirror.Subscription][]mirror.OffsetPair // the source's offsets
	obsolete map[mirror.Subscription][]int32             // partitions whose offsets go, because the source has none
	replaced []mirror.Subscription                       // of commit: they had other offsets of their own
	kept     []mirror.Subscription                       // they keep other offsets than the source's
}

// decideOffsets fails if a group has moved in both clusters, and the request does not say which counts. counts reports
// whether the source would have told a group's offsets.
func (r Request) decideOffsets(offsets mirror.Offsets, counts func(group string) bool) (offsetPlan, error) {
	p := offsetPlan{commit: map[mirror.Subscription][]mirror.OffsetPair{}, obsolete: map[mirror.Subscription][]int32{}}
	var conflicts, groups []string

	for _, s := range slices.SortedFunc(maps.Keys(offsets.Pairs), mirror.Subscription.Compare) {
		pairs := offsets.Pairs[s]
		differing := slices.IndexFunc(pairs, mirror.OffsetPair.Differs)
		useSource, useLocal := r.sideOf(s.Group)

		// * does not reach a group that has only ever read here.
		isAtSource := slices.ContainsFunc(pairs, func(p mirror.OffsetPair) bool { return p.Source != nil })
		replaces := useSource && !useLocal && (isAtSource || slices.Contains(r.SourceOffsets, s.Group))

		switch {
		case !offsets.InUse[s] || replaces:
			p.commit[s] = pairs
			for _, pair := range pairs {
				if pair.Source == nil && counts(s.Group) {
					p.obsolete[s] = append(p.obsolete[s], pair.Partition)
				}
			}
			if offsets.InUse[s] && (differing >= 0 || p.obsolete[s] != nil) {
				p.replaced = append(p.replaced, s)
			}
		case differing < 0:
		case useLocal && !useSource:
			p.kept = append(p.kept, s)
		default:
			conflicts = append(conflicts, describeConflict(s, pairs))
			groups = append(groups, s.Group)
		}
	}

	if conflicts == nil {
		return p, nil
	}
	if len(conflicts) > maxConflicts {
		conflicts = append(conflicts[:maxConflicts], fmt.Sprintf("and %d more", len(conflicts)-maxConflicts))
	}
	group := textfmt.ShellWord(groups[0])
	return p, fmt.Errorf("groups are in use here, and have other offsets at the source: %s. For each, add either "+
		"--source-offsets %s or --local-offsets %s", strings.Join(conflicts, "; "), group, group)
}

// sideOf returns which offsets the request chooses for a group. Its name goes before *.
func (r Request) sideOf(group string) (source, local bool) {
	source, local = slices.Contains(r.SourceOffsets, group), slices.Contains(r.LocalOffsets, group)
	if source || local {
		return source, local
	}
	return slices.Contains(r.SourceOffsets, "*"), slices.Contains(r.LocalOffsets, "*")
}

// describeConflict shows one of the pairs that differ.
func describeConflict(s mirror.Subscription, pairs []mirror.OffsetPair) string {
	i := slices.IndexFunc(pairs, mirror.OffsetPair.Differs)
	if i < 0 {
		i = slices.IndexFunc(pairs, func(p mirror.OffsetPair) bool { return p.Source == nil })
	}

	p, here, source := pairs[i], "no offset", "none"
	if p.Here != nil {
		here = fmt.Sprint(p.Here.Offset)
	}
	if p.Source != nil {
		source = fmt.Sprint(p.Source.Offset)
	}
	return fmt.Sprintf("in %s-%d, group %q has %s here and %s at the source", s.Topic, p.Partition, s.Group, here,
		source)
}

// planOffsets adds the groups to the plan. It makes the controller's periodic copy once more, because only a refused
// commit shows that members here read a topic.
func (o *Operation) planOffsets(ctx context.Context, v *mirror.View, p *promotion, groups *kafkasource.Groups,
	ends mirrorstate.Checkpoints) error {
	following := slices.DeleteFunc(slices.Clone(p.topics),
		func(t *mirrorstate.Topic) bool { return t.State != mirrorstate.Following })
	copied, err := v.CopyOffsets(ctx, following, groups)
	if err != nil {
		return err
	}
	offsets, err := v.CompareOffsets(ctx, p.topics, groups, ends)
	if err != nil {
		return err
	}
	maps.Copy(offsets.InUse, copied.InUse)

	decided, err := o.decideOffsets(offsets, p.counts(v))
	if err != nil {
		return err
	}
	o.noteOffsets(offsets, decided)

	plan := &o.Result.Plan
	if len(o.Result.CopiedGroups) > 0 {
		plan.Change("these groups get their offsets from the source: %s", kafkasource.SomeOf(o.Result.CopiedGroups))
	} else {
		plan.Change("no group gets offsets from the source")
	}
	for _, s := range slices.SortedFunc(maps.Keys(decided.obsolete), mirror.Subscription.Compare) {
		if !offsets.InUse[s] {
			plan.Change("group %q no longer has offsets of %s at the source, so their copies go", s.Group, s.Topic)
		}
	}
	for _, s := range decided.replaced {
		plan.Remove("offsets that were committed here: %s", describeConflict(s, offsets.Pairs[s]))
	}
	return nil
}

// counts returns whether the source has told all offsets of a group.
func (p *promotion) counts(v *mirror.View) func(group string) bool {
	return func(group string) bool { return p.seesAll && v.Source.HasGroup(group) }
}

func (o *Operation) noteOffsets(offsets mirror.Offsets, decided offsetPlan) {
	copied, local := map[string]bool{}, map[string]bool{}
	for s, pairs := range decided.commit {
		if slices.ContainsFunc(pairs, func(p mirror.OffsetPair) bool { return p.Source != nil }) {
			copied[s.Group] = true
		}
	}
	for _, s := range decided.kept {
		local[s.Group] = true
	}

	o.Result.CappedGroups = offsets.Capped
	o.Result.CopiedGroups = slices.Sorted(maps.Keys(copied))
	o.Result.LocalGroups = slices.Sorted(maps.Keys(local))
}

// commitFinalOffsets decides again with the groups as they are now, and commits. An offset is written even if it is
// there already, so that an earlier copy cannot overtake it.
func (o *Operation) commitFinalOffsets(ctx context.Context, v *mirror.View, p *promotion, groups *kafkasource.Groups,
	ends mirrorstate.Checkpoints) error {
	offsets, err := v.CompareOffsets(ctx, p.topics, groups, ends)
	if err != nil {
		return err
	}
	decided, err := o.decideOffsets(offsets, p.counts(v))
	if err != nil {
		return err
	}

	refused, err := v.CommitOffsets(ctx, decided.commit, mirrorstate.FinalEpoch)
	if err != nil {
		return err
	}
	for s, partitions := range decided.obsolete {
		deleted, err := v.DeleteOffsets(ctx, s, partitions)
		if err != nil {
			return err
		}
		if !deleted {
			refused = append(refused, s)
		}
	}

	// Members here read those topics, which only a refusal shows.
	for _, s := range refused {
		offsets.InUse[s] = true
	}
	decided, err = o.decideOffsets(offsets, p.counts(v))
	if err != nil {
		return err
	}
	for _, s := range refused {
		if slices.Contains(decided.replaced, s) {
			return fmt.Errorf("group %q has members here that read %s, and so cannot get the source's offsets: stop "+
				"them, and repeat the command", s.Group, s.Topic)
		}
	}

	o.noteOffsets(offsets, decided)
	return nil
}
