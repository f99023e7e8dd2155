package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/store/losses"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// maxTopicName is Kafka's limit.
const maxTopicName = 249

// ResyncCommand returns the command that copies t anew.
func ResyncCommand(t *mirrorstate.Topic) string {
	return "varve mirror resync " + t.Link + " " + t.Name
}

// FreeName returns name, shortened and numbered as far as necessary for a new topic.
func FreeName(im *metadata.Image, name string, isTaken func(string) bool) string {
	for n, suffix := 2, ""; ; n++ {
		free := name[:min(len(name), maxTopicName-len(suffix))] + suffix
		if im.ByName[free] == nil && !isTaken(free) {
			return free
		}
		suffix = fmt.Sprint("-", n)
	}
}

// NameOfOldCopy returns a dated name for what t has now. No topic of the source needs it.
func (v *View) NameOfOldCopy(t *mirrorstate.Topic, now time.Time) string {
	needed := map[string]bool{}
	for _, source := range v.Remote {
		needed[v.Link.Prefix+source.Name] = true
	}
	return FreeName(v.Image, t.Name+"-until-"+now.UTC().Format(time.DateOnly),
		func(name string) bool { return needed[name] })
}

// IsRecreated reports whether the source has another topic of the name that t follows.
func (v *View) IsRecreated(t *mirrorstate.Topic) bool {
	return errors.Is(CheckOrigin(t, v.SourceID, v.SourceOf(t)), errRecreated)
}

// PlanCopy returns the edit that begins a new copy of source. It gets the settings that users have changed in old,
// which may be nil.
func (v *View) PlanCopy(ctx context.Context, source *kafkasource.Topic, old *mirrorstate.Topic) (mirrors.TopicEdit,
	error) {
	next := v.NewTopic(source)
	if old == nil {
		next.Initial = len(source.Partitions)
	} else if !v.IsRecreated(old) {
		next.Initial = min(len(source.Partitions), len(old.Partitions))
	}
	if old != nil {
		next.Configs = old.Configs
		next.Followed = old.Followed
	}

	edits, problems := v.Plan(ctx, []*mirrorstate.Topic{next})
	if err := cmp.Or(problems...); err != nil {
		return mirrors.TopicEdit{}, err
	}
	if len(edits) == 0 {
		return mirrors.TopicEdit{}, fmt.Errorf("the source has not described topic %s", source.Name)
	}
	return edits[0], nil
}

// FinalEdit returns the edit that ends the following of a topic whose leaders have stopped at ends.
func FinalEdit(t *mirrorstate.Topic, to mirrorstate.State, ends mirrorstate.Checkpoints) mirrors.TopicEdit {
	final := *t
	final.Watched = to == mirrorstate.Promoted
	final.Followed = nil
	final.Skipped = nil
	final.Reason = ""
	final.Recreated = false
	final.Unattended = false

	edit := mirrors.SetState(&final, to)
	edit.Final = ends
	return edit
}

// Replace renames a topic whose leaders have stopped at ends, and in the same transaction begins next, if that is not
// nil.
func (v *View) Replace(ctx context.Context, old *mirrorstate.Topic, ends mirrorstate.Checkpoints, keepAs string,
	next *mirrors.TopicEdit) error {
	if err := v.CopyACLs(ctx, v.Image, old.Name, keepAs); err != nil {
		return err
	}

	kept := FinalEdit(old, mirrorstate.Detached, ends)
	kept.Name = keepAs
	edit := mirrors.Edit{Topics: []mirrors.TopicEdit{kept}}
	if next == nil {
		return v.Store.EditMirror(ctx, edit)
	}

	// Neither copy has what the source has deleted while the old one stood still. The new one's leaders find what it
	// has compacted.
	origin, _ := mirrorstate.OriginOf(&metadata.Topic{Configs: next.Configs}) // PlanCopy has written it
	for i, p := range old.Partitions[:origin.Initial] {
		end := ends[p.TopicPartition].CopiedEnd()
		origin.OldEnds = append(origin.OldEnds, end)
		if next.Starts[i] > end && !v.Link.FollowDeletes {
			edit.Losses = append(edit.Losses, losses.Loss{TopicID: old.ID, Partition: int32(i), LeaderEpoch: -1,
				First: end, End: &next.Starts[i], Cause: losses.SourceRetention})
		}
	}

	begun := *next
	begun.Configs = maps.Clone(next.Configs)
	begun.Configs[config.MirrorOrigin] = mirrorstate.Encode(origin)
	edit.Topics = append(edit.Topics, begun)
	return v.Store.EditMirror(ctx, edit)
}

// CheckStopped returns an error unless the leaders of t have reported their final ends.
func CheckStopped(t *mirrorstate.Topic, ends mirrorstate.Checkpoints) error {
	for i, p := range t.Partitions {
		if c := ends[p.TopicPartition]; !c.Stopped || c.LeaderEpoch != p.LeaderEpoch {
			return fmt.Errorf("%s-%d does not stop: %s", t.Name, i,
				cmp.Or(c.Problem, "see varve cluster health, and repeat the command"))
		}
	}
	return nil
}

// finishResyncs replaces the copies of recreated topics that an earlier pass has stopped.
func (v *View) finishResyncs(ctx context.Context) (problems []error) {
	for _, t := range v.In(mirrorstate.FailingOver) {
		// The stored state counts: this pass may be about to change it.
		if !t.Unattended || mirrorstate.StateOf(t.Topic) != mirrorstate.FailingOver || v.SourceID != t.Cluster {
			continue
		}
		if err := v.finishResync(ctx, t); err != nil && !errors.Is(err, mirrors.ErrChanged) {
			problems = append(problems, fmt.Errorf("copying topic %s anew: %w", t.Name, err))
		}
	}
	return problems
}

func (v *View) finishResync(ctx context.Context, t *mirrorstate.Topic) error {
	ends, err := v.Store.Checkpoints(ctx, []metadata.TopicID{t.ID})
	if err != nil {
		return err
	}
	if CheckStopped(t, ends) != nil {
		return nil // the status shows a leader that stays silent
	}

	// The source may have deleted the topic once more.
	var next *mirrors.TopicEdit
	if source := v.SourceOf(t); source.Err == nil {
		edit, err := v.PlanCopy(ctx, source, t)
		if err != nil {
			return err
		}
		next = &edit
	}
	return v.Replace(ctx, t, ends, v.NameOfOldCopy(t, time.Now()), next)
}
