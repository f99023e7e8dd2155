package mirrorops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/mirror"
	"varve/internal/store/losses"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// DefaultQuiet is that of Request.QuietMs.
const DefaultQuiet = 10 * time.Second

// Promote makes topics writable that have all of their source, and whose source is no longer in use. If it refuses,
// they go on following.
func (o *Operation) Promote(ctx context.Context) error {
	if o.All == (len(o.Topics) > 0) {
		return errWhich
	}
	topics, err := o.choose(mirrorstate.Promoted, mirrorstate.Following, mirrorstate.Stopping)
	if err != nil {
		return err
	}

	finishing := o.planUnfinished()
	if topics == nil && len(finishing) == 0 {
		o.Say("nothing is left to promote")
	}
	if topics == nil {
		return o.finishAlone(ctx, finishing)
	}

	v, err := o.connect(ctx)
	if err != nil {
		return err
	}
	defer v.Close()

	p, err := o.planPromotion(ctx, v, topics)
	if err == nil {
		err = o.approve()
	}
	if err == nil && !o.DryRun {
		err = o.promote(ctx, v, p)
	}
	if err != nil {
		return errors.Join(err, o.followAgain(ctx, topics))
	}

	for _, t := range topics {
		o.note(t.Name, mirrorstate.Promoted).History = p.finishing[t.ID].history
	}
	o.sayGroups()
	if o.DryRun {
		return nil
	}

	for _, t := range topics {
		source, ends := v.SourceOf(t), map[int32]int64{}
		for _, partition := range source.Partitions {
			ends[partition.Number] = partition.End
		}
		o.Say("to go back, stop the producers here, and run: " + source.CopyBack(v.Address(), t.Name, ends))
	}
	maps.Copy(finishing, p.finishing)
	return o.finish(ctx, finishing)
}

// A promotion is the plan of one.
type promotion struct {
	topics    []*mirrorstate.Topic
	settings  []mirrors.TopicEdit // the source's latest, which come first
	finishing map[metadata.TopicID]finishing
	groups    *kafkasource.Groups // at the source, before it was quiet; nil with RunningGroups
	seesAll   bool                // ACLs hide no group of the source
}

// planPromotion waits until the source is quiet and the copy is complete. It changes nothing but copied offsets.
func (o *Operation) planPromotion(ctx context.Context, v *mirror.View, topics []*mirrorstate.Topic) (*promotion,
	error) {
	for _, t := range topics {
		if err := mirror.CheckOrigin(t, v.SourceID, v.SourceOf(t)); err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
		if len(v.SourceOf(t).Partitions) > len(t.Partitions) {
			return nil, fmt.Errorf("topic %s has just got partitions at the source: repeat the command", t.Name)
		}
	}

	p := &promotion{topics: topics, finishing: map[metadata.TopicID]finishing{}}
	if err := o.planVisibleGroups(ctx, v, p); err != nil {
		return nil, err
	}
	groups, ends, err := o.awaitQuiet(ctx, v, p)
	if err != nil {
		return nil, err
	}

	var problems []error
	p.settings, problems = v.Plan(ctx, topics)
	if err := cmp.Or(problems...); err != nil {
		return nil, err
	}
	current := withEdits(topics, p.settings)
	for _, t := range current {
		hasRecords := slices.ContainsFunc(t.Partitions,
			func(q *metadata.Partition) bool { return ends[q.TopicPartition].End > q.LogStartOffset })
		p.finishing[t.ID] = o.planFinishing(t, hasRecords)
	}

	if note := mirror.RegistryNote(v.Link.SchemaContext); note != "" {
		o.Result.Plan.Change("%s", note)
	}

	if err := o.planDifferences(ctx, v, current); err != nil {
		return nil, err
	}
	return p, o.planOffsets(ctx, v, p, groups, ends)
}

// withEdits returns topics as they will be after edits of their settings.
func withEdits(topics []*mirrorstate.Topic, edits []mirrors.TopicEdit) []*mirrorstate.Topic {
	edited := map[metadata.TopicID]map[string]string{}
	for _, e := range edits {
		edited[e.From.ID] = e.Configs
	}

	after := slices.Clone(topics)
	for i, t := range topics {
		if configs, found := edited[t.ID]; found {
			topic := *t.Topic
			topic.Configs = configs
			after[i] = mirrorstate.TopicOf(&topic)
		}
	}
	return after
}

// planDifferences adds a side effect for each reason why a copy may differ from its source, although both end at the
// same offsets.
func (o *Operation) planDifferences(ctx context.Context, v *mirror.View, topics []*mirrorstate.Topic) error {
	checkpoints, err := o.Store.Checkpoints(ctx, mirror.IDsOf(topics))
	if err != nil {
		return err
	}
	lost, err := o.Store.Losses(ctx)
	if err != nil {
		return err
	}

	for _, t := range topics {
		if what := differenceOf(t, v.Link, v.SourceOf(t), checkpoints, lost); what != "" {
			o.Result.Plan.RemoveAsSideEffect("%s (to copy it anew: %s)", what, mirror.ResyncCommand(t))
		}
		for _, l := range lost {
			if l.TopicID == t.ID && l.Cause.IsOfMirror() {
				o.Result.Plan.Change("topic %s lacks records that its source no longer has either: partition %d %s",
					t.Name, l.Partition, l)
			}
		}
	}
	return nil
}

// differenceOf returns what t lacks of its source, or nothing.
func differenceOf(t *mirrorstate.Topic, link *mirrorstate.Link, source *kafkasource.Topic,
	checkpoints mirrorstate.Checkpoints, lost []losses.Loss) string {
	if t.Compacted && t.TombstonesMs < 0 && !t.SettingsUnknown {
		return fmt.Sprintf("records of topic %s that were compacted here, but not at the source", t.Name)
	}

	// A standby's retention is the source's, which is about to remove the same records.
	sharesRetention := link.FollowDeletes && (t.RetentionMs >= 0 || t.RetentionBytes >= 0)
	willCompact := strings.Contains(t.Deferred["cleanup.policy"], "compact")
	for i, p := range t.Partitions {
		c := checkpoints[p.TopicPartition]
		isUnchecked := !c.TombstonesChecked && c.End > p.LogStartOffset && willCompact
		if c.MayLackTombstones || isUnchecked {
			return fmt.Sprintf("tombstones of topic %s that the source may have compacted away before they were "+
				"copied, so that deleted keys would come back. Raise its delete.retention.ms first", t.Name)
		}
		if start := source.Partitions[i].Start; p.LogStartOffset > start && !sharesRetention {
			return fmt.Sprintf("offsets %s of %s-%d, which were deleted only here",
				textfmt.OffsetRange(start, p.LogStartOffset), t.Name, i)
		}
	}

	for _, l := range lost {
		isHole := l.Cause == losses.Gap || l.Cause == losses.DamagedObject
		if l.TopicID == t.ID && isHole && (l.End == nil || *l.End > source.Partitions[l.Partition].Start) {
			return fmt.Sprintf("records that the source still has: %s-%d %s", t.Name, l.Partition, l)
		}
	}
	return ""
}

// awaitQuiet returns the source's groups and the ends of the copy, once both clusters stand still at the same offsets.
func (o *Operation) awaitQuiet(ctx context.Context, v *mirror.View, p *promotion) (*kafkasource.Groups,
	mirrorstate.Checkpoints, error) {
	sources := v.SourcesOf(p.topics)
	if err := kafkasource.UpdateBounds(ctx, v.Source, kafkasource.PartitionsOf(sources)); err != nil {
		return nil, nil, err
	}
	groups, err := v.Source.AwaitQuiet(ctx, sources, config.Milliseconds(o.QuietMs), p.groups, o.Say)
	if err != nil {
		return nil, nil, err
	}

	for began := time.Now(); ; {
		ends := o.highWatermarks(ctx, p.topics)
		err := checkCopied(v, p.topics, ends)
		if err == nil || time.Since(began) > catchUpTimeout || !wait.Sleep(ctx, pollInterval) {
			return groups, ends, err
		}
	}
}

// highWatermarks asks the leaders, whose checkpoints are seconds old.
func (o *Operation) highWatermarks(ctx context.Context, topics []*mirrorstate.Topic) mirrorstate.Checkpoints {
	var all []kafkaops.PartitionInfo
	for _, t := range topics {
		for i, p := range t.Partitions {
			all = append(all, kafkaops.PartitionInfo{TopicID: t.ID, Leader: int32(p.Leader),
				PartitionName: kafkaops.PartitionName{Topic: t.Name, Partition: int32(i)}})
		}
	}
	listed := kafkaops.ListOffsets(ctx, kafkaops.PeerLeaders(o.Ask), all, kafkaops.Latest, false)
	ends := mirrorstate.Checkpoints{}
	for _, p := range all {
		ends[metadata.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}] = mirrorstate.Checkpoint{
			End: listed[p.PartitionName].Offset, Problem: mirror.ProblemOf(listed[p.PartitionName].Err)}
	}
	return ends
}

func checkCopied(v *mirror.View, topics []*mirrorstate.Topic, ends mirrorstate.Checkpoints) error {
	for _, t := range topics {
		for i, p := range v.SourceOf(t).Partitions {
			if c := ends[t.Partitions[i].TopicPartition]; c.Problem != "" {
				return fmt.Errorf("%s-%d: %s", t.Name, i, c.Problem)
			} else if c.End != p.End {
				return fmt.Errorf("%s-%d is at offset %d, and its source at %d: see varve mirror status %s", t.Name, i,
					c.End, p.End, t.Link)
			}
		}
	}
	return nil
}

// promote runs a plan up to the moment when producers can write.
func (o *Operation) promote(ctx context.Context, v *mirror.View, p *promotion) error {
	err := v.SyncACLs(ctx)
	if err == nil && v.Link.ImportsSchemas() {
		o.Say("waiting for the next import of schemas")
		var sources []string
		for _, t := range p.topics {
			sources = append(sources, t.Source)
		}
		err = mirror.AwaitSchemas(ctx, o.Store, v.Link, sources...)
	}
	if err == nil && p.settings != nil {
		err = o.Store.EditMirror(ctx, mirrors.Edit{Topics: p.settings})
		if errors.Is(err, mirrors.ErrChanged) {
			err = nil // the controller was faster
		}
	}
	topics, reloadErr := o.reload(ctx, p.topics)
	if err := cmp.Or(err, reloadErr); err != nil {
		return err
	}
	if slices.ContainsFunc(topics, func(t *mirrorstate.Topic) bool { return !slices.Contains(running, t.State) }) {
		return mirrors.ErrChanged
	}

	o.Say("stopping the copy")
	return o.stop(ctx, topics, mirrorstate.Stopping, func(topics []*mirrorstate.Topic,
		ends mirrorstate.Checkpoints) error {
		o.Say("copying the offsets of groups")
		groups, err := v.Source.AwaitQuiet(ctx, v.SourcesOf(topics), 0, p.groups, o.Say)
		if err := cmp.Or(err, checkCopied(v, topics, ends)); err != nil {
			return err
		}

		// The leaders' last reports may know more than those of the plan.
		for _, t := range topics {
			what := differenceOf(t, v.Link, v.SourceOf(t), ends, nil)
			if what != "" && !o.AllowLoss {
				return fmt.Errorf("topic %s is not promoted, because that would remove %s. To copy it anew: %s", t.Name,
					what, mirror.ResyncCommand(t))
			}
		}

		v.Image = o.Image
		if err := o.commitFinalOffsets(ctx, v, p, groups, ends); err != nil {
			return err
		}

		o.Say("opening the topics for producers")
		return o.Store.EditMirror(ctx, mirrors.Edit{Topics: promotedEdits(topics, ends, p.finishing)})
	})
}

// followAgain ends an unfinished promotion, also after the caller has gone.
func (o *Operation) followAgain(ctx context.Context, topics []*mirrorstate.Topic) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	topics, err := o.reload(ctx, topics)
	edit := mirrors.Edit{DryRun: o.DryRun}
	for _, t := range topics {
		if t.State == mirrorstate.Stopping {
			edit.Topics = append(edit.Topics, mirrors.SetState(t, mirrorstate.Following))
		}
	}
	if edit.Topics == nil {
		return err
	}
	return o.Store.EditMirror(ctx, edit)
}

func (o *Operation) sayGroups() {
	if groups := o.Result.CappedGroups; len(groups) > 0 {
		o.Say("these groups were further at the source than here: " + kafkasource.SomeOf(groups))
	}
	if groups := o.Result.LocalGroups; len(groups) > 0 {
		o.Say("these groups are in use here, and keep their own offsets: " + kafkasource.SomeOf(groups))
	}
	if !o.DryRun {
		o.Say("start producers and consumers with this cluster's address")
	}
}
